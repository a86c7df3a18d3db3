package objects

import (
	"cmp"
	"crypto/x509"
	"net/netip"
	"os"
	"strings"
)

func openS3(set *settings) *bucket {
	s := &s3{bucket: set.bucket(), storageClass: set.word("s3.storage.class")}
	s.client = newClient(set, s)
	s.client.callTimeout, s.client.attemptTimeout = set.milliseconds("s3.api.call.timeout"), set.milliseconds("s3.api.call.attempt.timeout")
	if s.storageClass == "STANDARD" {
		s.storageClass = ""
	}
	region := cmp.Or(set.word("s3.region"), set.variable("AWS_REGION", "AWS_DEFAULT_REGION"), "us-east-1")
	if !isWord(region) {
		set.fail("AWS_REGION or AWS_DEFAULT_REGION is invalid: write a region such as eu-west-1")
	}
	s.region.Store(&region)
	s.regionFixed = set.text("s3.region") != ""
	s.readEndpoint(set)
	// Compatible servers differ in their support for CRCs, so by default they get the slower MD5.
	s.sendCRC = set.boolean("aws.checksum.check.enabled", s.endpoint == nil)
	if set.boolean("s3.legacy.md5.plugin.enabled", false) {
		s.sendCRC = false
	}
	s.readTrust(set)
	s.credentials = awsCredentials(set, s.client, region, s.endpoint != nil && isLoopback(s.endpoint))
	name := "s3://" + s.bucket
	if s.endpoint != nil {
		name += " at " + s.endpoint.String()
	}
	parts := partLimits{bytes: set.number("s3.multipart.upload.part.size", 5<<20, 1<<31-9), most: 10_000, parallel: 4}
	return &bucket{name: name, service: s, client: s.client, parts: parts}
}

func (s *s3) readEndpoint(set *settings) {
	const key = "s3.endpoint.url"
	s.endpoint = set.endpoint(set.name(key), set.text(key))
	// The plugin puts the bucket into the host name of any endpoint. Otherwise only Amazon's hosts get it, because other
	// servers need a wildcard in DNS for that.
	virtualHost := s.endpoint != nil && set.fromURL[key] == ""
	if s.endpoint == nil {
		s.endpoint = set.endpoint(set.firstVariable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"))
	}
	// A bucket with a dot does not match a certificate's wildcard.
	fitsHost := strings.Trim(s.bucket, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
	if s.endpoint == nil {
		s.pathStyle = set.boolean("s3.path.style.access.enabled", false) || !fitsHost
		return
	}
	_, notAnAddress := netip.ParseAddr(s.endpoint.Hostname())
	s.pathStyle = set.boolean("s3.path.style.access.enabled", !virtualHost || isLoopback(s.endpoint)) || !fitsHost || notAnAddress == nil
	s.signBodies = s.endpoint.Scheme == "http" && !isLoopback(s.endpoint)
}

func (s *s3) readTrust(set *settings) {
	config := s.client.transport.TLSClientConfig
	config.InsecureSkipVerify = !set.boolean("aws.certificate.check.enabled", true)
	if name := set.variable("AWS_CA_BUNDLE"); name != "" {
		certificates, err := os.ReadFile(name)
		config.RootCAs = x509.NewCertPool()
		if err != nil {
			set.fail("AWS_CA_BUNDLE: %w: name a file with certificates in PEM", err)
		} else if !config.RootCAs.AppendCertsFromPEM(certificates) {
			set.fail("AWS_CA_BUNDLE: %s has no certificate: name a file with certificates in PEM", name)
		}
	}
}
