package cloud_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/objects/cloud"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

// withProfile returns the options of a store whose default profile has the given lines.
func withProfile(t *testing.T, url, variables, profile string) objects.Options {
	return options(t, url, append(strings.Fields(variables), "AWS_CONFIG_FILE="+file(t, "[default]\n"+profile))...)
}

// These requests are never sent.
//
// The URL comes first, then the variables, and then the profile. These are the details:
//   - AWS_ENDPOINT_URL_S3 comes before AWS_ENDPOINT_URL, and endpoint_url in "services" before the profile's own. The
//     options for another server also apply to STS.
//   - use_dualstack_endpoint below "s3" overrides its variable.
//   - addressing_style below "s3" applies unless the URL or a setting names the server. Other keys there have no
//     effect.
//   - The options for FIPS and IPv6 are ignored with another server.
func TestEndpointsOfAmazonsTools(t *testing.T) {
	const (
		own      = "endpoint_url = https://profile.test\n"
		services = "services = x\n[services  x]\nsts =\n  endpoint_url = https://sts.test\ns3 =\n\tendpoint_url = https://services.test\n"
		ignore   = "ignore_configured_endpoint_urls = true\n"
		amazon   = "https://bkt.s3.us-east-1.amazonaws.com/k"
	)
	for _, c := range []struct{ query, variables, profile, want string }{
		{"", "", own, "https://profile.test/bkt/k"},
		{"", "", "retry_mode = standard\n" + own, "https://profile.test/bkt/k"},
		{"", "", own + services, "https://services.test/bkt/k"},
		{"", "", own + "services = x\n[services x]\nsts =\n  endpoint_url = https://sts.test\n", "https://profile.test/bkt/k"},
		{"", "", "sqs =\n  " + own + "[profile other]\n" + own, amazon},
		{"", "AWS_PROFILE=other", own + "[profile other]\nendpoint_url = https://other.test", "https://other.test/bkt/k"},
		{"", "AWS_ENDPOINT_URL=https://all.test", own + services, "https://all.test/bkt/k"},
		{"", "AWS_ENDPOINT_URL=https://all.test AWS_ENDPOINT_URL_S3=https://s3.test", own, "https://s3.test/bkt/k"},
		{"?endpoint=https://url.test", "AWS_ENDPOINT_URL_S3=https://s3.test", ignore + "services = missing", "https://url.test/bkt/k"},
		{"", "AWS_ENDPOINT_URL_S3=https://s3.test", ignore + own, amazon},
		{"", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=TRUE", own, amazon},
		{"", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false", ignore + own, "https://profile.test/bkt/k"},

		{"", "AWS_USE_FIPS_ENDPOINT=true", "", "https://bkt.s3-fips.us-east-1.amazonaws.com/k"},
		{"", "AWS_USE_DUALSTACK_ENDPOINT=true", "", "https://bkt.s3.dualstack.us-east-1.amazonaws.com/k"},
		{"", "", "use_fips_endpoint = true\nuse_dualstack_endpoint = true", "https://bkt.s3-fips.dualstack.us-east-1.amazonaws.com/k"},
		{"", "", "s3 =\n  use_dualstack_endpoint = true\nregion = eu-west-1", "https://bkt.s3.dualstack.eu-west-1.amazonaws.com/k"},
		{"", "AWS_USE_FIPS_ENDPOINT=false", "use_fips_endpoint = true", amazon},
		{"", "AWS_USE_FIPS_ENDPOINT=true AWS_USE_DUALSTACK_ENDPOINT=true", own, "https://profile.test/bkt/k"},

		{"", "", own + "s3 =\n  addressing_style = virtual", "https://bkt.profile.test/k"},
		{"", "", "s3 =\n  addressing_style = path", "https://s3.us-east-1.amazonaws.com/bkt/k"},
		{"", "", "[profile other]\ns3 =\n  addressing_style = path", amazon},
		{"", "AWS_PROFILE=p", "[profile p]\r\n\r\ns3 =\r\n  max_queue_size = 1\r\n  addressing_style = path", "https://s3.us-east-1.amazonaws.com/bkt/k"},
		{"?path_style=true", "", own + "s3 =\n  addressing_style = virtual", "https://profile.test/bkt/k"},
	} {
		r, _, err := cloud.UnsentRequest(open(t, withProfile(t, "s3://bkt"+c.query, s3Keys+" "+c.variables, c.profile)), "k")
		must(t, err)
		if got, _, _ := strings.Cut(r.URL.String(), "?"); got != c.want {
			t.Errorf("%s %s %q:\n got %s\nwant %s", c.query, c.variables, c.profile, got, c.want)
		}
	}
}

func TestWrongOptionsOfAProfile(t *testing.T) {
	for profile, want := range map[string]string{
		"endpoint_url = hush.test": "endpoint_url of the AWS profile default is invalid",
		"services = x":             "[services x], which is missing",
		"ca_bundle = /missing":     "ca_bundle of the AWS profile default",
	} {
		_, err := objects.Open(withProfile(t, "s3://bkt", s3Keys, profile))
		wantError(t, err, want)
	}
}

func TestProfileNamesTheStoreAndItsAuthority(t *testing.T) {
	plain, _ := startS3(t)
	server := httptest.NewUnstartedServer(plain)
	server.Config.ErrorLog = quiet
	server.StartTLS()
	defer server.Close()
	bundle := file(t, toPEM("CERTIFICATE", server.Certificate().Raw))
	write := func(variables, more string) error {
		profile := "aws_access_key_id = " + objectstest.AccessKeyID + "\naws_secret_access_key = x\nendpoint_url = " + server.URL + "\n"
		return put(t, open(t, withProfile(t, "s3://tiered", variables, profile+more)), "key", nil)
	}
	wantError(t, write("", ""), "certificate")
	must(t, write("", "ca_bundle = "+bundle))
	must(t, write("HOME="+filepath.Dir(bundle), "ca_bundle = ~/"+filepath.Base(bundle)))
	must(t, write("AWS_CA_BUNDLE="+bundle, "ca_bundle = /missing"))
}

func TestEndpointsOfTheTokenService(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%[1]s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
			<SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></%[1]sResult></%[1]sResponse>`, r.FormValue("Action"))
	})
	web := "AWS_ROLE_ARN=arn AWS_WEB_IDENTITY_TOKEN_FILE=" + file(t, "jwt")
	services := "use_fips_endpoint = true\nservices = x\n[services x]\nsts =\n  endpoint_url = " + server + "\n"
	const role, base = "role_arn = arn\nsource_profile = base\n", "[profile base]\naws_access_key_id = base\naws_secret_access_key = s\n"
	wantAuthorization(t, open(t, withProfile(t, "s3://bkt", web, services)), "Credential=AssumeRoleWithWebIdentity/")
	wantAuthorization(t, open(t, withProfile(t, "s3://bkt", "", role+services+base)), "Credential=AssumeRole/")

	// The transport of a test refuses this request before it looks for a connection.
	store := open(t, withProfile(t, "s3://bkt?endpoint="+server, web+" AWS_USE_FIPS_ENDPOINT=true", ""))
	wantError(t, put(t, store, "key", nil), "must not connect to sts-fips.us-east-1.amazonaws.com")
}
