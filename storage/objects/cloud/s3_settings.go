package cloud

import (
	"cmp"
	"crypto/x509"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/storage/objects"
)

func openS3(set *objects.Settings) objects.Store {
	s := &amazon{bucket: set.Bucket(), storageClass: readStorageClass(set)}
	s.client = newClient(set, s.explain)
	s.client.callTimeout, s.client.attemptTimeout = set.Milliseconds("s3.api.call.timeout"), set.Milliseconds("s3.api.call.attempt.timeout")
	profile := readAWSProfile(set, "")
	region := cmp.Or(set.Word("s3.region"), set.Variable("AWS_REGION", "AWS_DEFAULT_REGION"), profile.Region, "us-east-1")
	if !objects.IsWord(region) {
		set.Fail("AWS_REGION, AWS_DEFAULT_REGION or the profile's region is invalid: write a region such as eu-west-1")
	}
	s.region.Store(&region)
	s.regionFixed = set.Text("s3.region") != ""
	s.readEndpoint(set, profile)
	if s.endpoint == nil { // the SDK rejects a variant together with an address
		s.variant = profile.variant()
	}
	// Compatible servers differ in their support for CRCs, so by default they get the slower MD5.
	s.sendCRC = set.Boolean("aws.checksum.check.enabled", s.endpoint == nil)
	if set.Boolean("s3.legacy.md5.plugin.enabled", false) {
		s.sendCRC = false
	}
	certificates := s.readTrust(set, profile)
	s.credentials = awsSources{set, s.client, profile, region, s.endpoint != nil && isLoopback(s.endpoint), certificates}.keys()
	s.sdk = s.newSDK()
	name := "s3://" + s.bucket
	if s.endpoint != nil {
		name += " at " + s.endpoint.String()
	}
	s.uploader = uploader{service: s, partBytes: set.Number("s3.multipart.upload.part.size", 5<<20, 1<<31-9), maxParts: 10_000}
	return &bucket{name: name, service: s, client: s.client}
}

func readStorageClass(set *objects.Settings) types.StorageClass {
	const key = "s3.storage.class"
	class := set.Word(key)
	switch upper := strings.ToUpper(class); upper {
	case "STANDARD":
		return ""
	case "GLACIER", "DEEP_ARCHIVE":
		set.Fail("%s is %s, whose objects cannot be read at once: use GLACIER_IR, STANDARD_IA or STANDARD", set.Name(key), upper)
	}
	return types.StorageClass(class)
}

func (s *amazon) readEndpoint(set *objects.Settings, profile awsProfile) {
	const key = "s3.endpoint.url"
	s.endpoint = set.Endpoint(set.Name(key), set.Text(key))
	// The plugin puts the bucket into the host name of any endpoint. Otherwise only Amazon's hosts get it, because other
	// servers need a wildcard in DNS for that.
	virtualHost := s.endpoint != nil && !set.FromURL(key)
	if s.endpoint == nil {
		s.endpoint = set.Endpoint(profile.endpoint("s3"))
		style := profile.s3Option("addressing_style")
		virtualHost = style == "virtual" || s.endpoint == nil && style != "path"
	}
	// A bucket with a dot does not match a certificate's wildcard.
	fitsHost := strings.Trim(s.bucket, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
	if s.endpoint == nil {
		s.pathStyle = set.Boolean("s3.path.style.access.enabled", !virtualHost) || !fitsHost
		return
	}
	_, notAnAddress := netip.ParseAddr(s.endpoint.Hostname())
	s.pathStyle = set.Boolean("s3.path.style.access.enabled", !virtualHost || isLoopback(s.endpoint)) || !fitsHost || notAnAddress == nil
	s.signBodies = s.endpoint.Scheme == "http" && !isLoopback(s.endpoint)
}

// readTrust returns the configured certificates in PEM, or nil.
func (s *amazon) readTrust(set *objects.Settings, profile awsProfile) []byte {
	trust := s.client.transport.TLSClientConfig
	trust.InsecureSkipVerify = !set.Boolean("aws.certificate.check.enabled", true)
	option, name := set.FirstVariable("AWS_CA_BUNDLE")
	if name == "" {
		option, name = "ca_bundle of the AWS profile "+profile.name, profile.CustomCABundle
	}
	if name == "" {
		return nil
	}
	if rest, inHome := strings.CutPrefix(name, "~/"); inHome {
		name = filepath.Join(set.Variable("HOME", "USERPROFILE"), rest)
	}
	certificates, err := textfile.ReadFile(name)
	trust.RootCAs = x509.NewCertPool()
	// A profile serves other tools too, and they read its file only for TLS.
	unused := option != "AWS_CA_BUNDLE" && (trust.InsecureSkipVerify || s.endpoint != nil && s.endpoint.Scheme == "http")
	switch valid := trust.RootCAs.AppendCertsFromPEM(certificates); {
	case valid:
		return certificates
	case unused:
		trust.RootCAs = nil
	case err != nil:
		set.Fail("%s: %w: name a file with certificates in PEM", option, err)
	default:
		set.Fail("%s: %s has no certificate: name a file with certificates in PEM", option, name)
	}
	return nil
}
