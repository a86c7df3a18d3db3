package cloud

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/gregorbroker/gregor/storage/objects"
)

// The options of Amazon's login module for MSK. The ignored ones concern its logs, its retries, and a fallback to other identities.
var (
	identityOptions = []string{"awsProfileName", "awsRoleArn", "awsRoleExternalId", "awsRoleSessionName", "awsStsRegion"}
	ignoredOptions  = []string{"awsAddDefaultProviders", "awsDebugCreds", "awsMaxBackOffTimeMs", "awsMaxRetries"}
)

// AWSIdentity has the keys with which a command logs in to Amazon MSK. It finds and renews them as the store S3 does.
type AWSIdentity struct{ keys *awsKeys }

// OpenAWSIdentity reads the options of the login module, and the environment. It contacts nothing. `host` is that of a broker.
func OpenAWSIdentity(options map[string]string, host string, getenv func(string) string) (*AWSIdentity, error) {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		// A misspelled option would log in under another identity.
		if !slices.Contains(identityOptions, name) && !slices.Contains(ignoredOptions, name) {
			return nil, fmt.Errorf("the login module has the unknown option %.40s: use only %s", name, strings.Join(identityOptions, ", "))
		}
	}
	identity := &AWSIdentity{}
	return identity, objects.ReadEnvironment(getenv, func(set *objects.Settings) {
		s := awsSources{Settings: set, client: newClient(set, nil), profile: readAWSProfile(set, options["awsProfileName"])}
		s.loopback = isLoopback(&url.URL{Host: net.JoinHostPort(host, "0")})
		class := ""
		if options["awsProfileName"] != "" {
			class = profileClass
		}
		s.region = cmp.Or(options["awsStsRegion"], set.Variable("AWS_REGION", "AWS_DEFAULT_REGION"), s.profile.Region, "us-east-1")
		if !objects.IsWord(s.region) {
			set.Fail("awsStsRegion, AWS_REGION or the profile's region is invalid: write a region such as eu-west-1")
		}
		source := s.find(class)
		if source.provider == nil && class != "" {
			set.Fail("awsProfileName names the profile %s, which has no credentials: add them, or remove the option. %s", s.profile.name, awsFileRules)
		} else if source.provider == nil {
			set.Fail("there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a profile with awsProfileName")
		}
		identity.keys = s.cached(source)
		if options["awsRoleArn"] != "" {
			identity.keys = s.cached(s.assumeRole(identity.keys, class, options))
		}
	})
}

func (s awsSources) assumeRole(with *awsKeys, class string, options map[string]string) awsSource {
	service, _, err := s.load(context.Background(), class)
	if err != nil {
		s.Fail("the configuration of Amazon's tools is invalid (%w): correct it", err)
	}
	service.Credentials = with
	role := stscreds.NewAssumeRoleProvider(sts.NewFromConfig(service), options["awsRoleArn"], func(o *stscreds.AssumeRoleOptions) {
		// The name is a part of the principal, which must not change when a connection logs in again.
		o.RoleSessionName, o.ExternalID = cmp.Or(options["awsRoleSessionName"], "gregor"), optional(options["awsRoleExternalId"])
	})
	return awsSource{"the role in awsRoleArn", role}
}

// Get returns the present keys.
func (i *AWSIdentity) Get(ctx context.Context) (id, secret, sessionToken string, _ error) {
	keys, err := i.keys.Retrieve(ctx)
	return keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, i.Hide(err)
}

// Hide returns an error without the keys that Get has returned.
func (i *AWSIdentity) Hide(err error) error { return i.keys.hidden.Hide(err) }
