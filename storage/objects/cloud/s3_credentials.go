package cloud

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/storage/objects"
)

const (
	awsClassPrefix = "software.amazon.awssdk.auth.credentials."
	// awsExpiryWindow is how long before their expiry the SDK renews credentials.
	awsExpiryWindow = time.Minute
)

// The provider classes of the AWS SDK for Java that stand for one step of the default chain.
const (
	environmentClass = "EnvironmentVariableCredentialsProvider"
	webIdentityClass = "WebIdentityTokenFileCredentialsProvider"
	profileClass     = "ProfileCredentialsProvider"
	containerClass   = "ContainerCredentialsProvider"
	instanceClass    = "InstanceProfileCredentialsProvider"
)

// awsKeys is the SDK's cache of credentials. It records their secrets, and names their source in errors.
type awsKeys struct {
	source string
	cache  *aws.CredentialsCache
	hidden *objects.Secrets
}

func (k *awsKeys) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, err := k.cache.Retrieve(ctx)
	if err == nil && !keys.HasKeys() {
		err = errors.New("the access key id or the secret access key is missing")
	}
	if err != nil {
		return keys, noCredentials(k.source, err)
	}
	k.hidden.Add(keys.SecretAccessKey)
	k.hidden.Add(keys.SessionToken)
	return keys, nil
}

// awsSource is one place that may have credentials.
type awsSource struct {
	name     string
	provider aws.CredentialsProvider // nil if the place is not set up
}

// awsSources takes keys from the settings or the node's variables, and otherwise from the SDK's default chain.
type awsSources struct {
	*objects.Settings
	client       *client
	profile      awsProfile
	region       string
	loopback     bool
	certificates []byte // of AWS_CA_BUNDLE or ca_bundle
}

// keys returns nil for anonymous access. A source that is set up and fails is an error: going on to the next one would act
// under another identity.
func (s awsSources) keys() *awsKeys {
	source := s.fromSettings()
	if class := strings.TrimPrefix(s.Text("aws.credentials.provider.class"), awsClassPrefix); class == "AnonymousCredentialsProvider" {
		return nil
	} else if source.provider == nil {
		source = s.ofClass(class)
	}
	return s.cached(source)
}

func (s awsSources) cached(source awsSource) *awsKeys {
	if _, has := source.provider.(aws.HandleFailRefreshCredentialsCacheStrategy); !has {
		source.provider = &awsRenewal{provider: source.provider}
	}
	cache := aws.NewCredentialsCache(source.provider, func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = awsExpiryWindow })
	return &awsKeys{source.name, cache, s.Secrets}
}

func awsFixed(name string, value aws.Credentials) awsSource {
	if value.AccessKeyID == "" {
		return awsSource{}
	}
	return awsSource{name, credentials.StaticCredentialsProvider{Value: value}}
}

func (s awsSources) fromSettings() awsSource {
	const id, secret, token, file = "aws.access.key.id", "aws.secret.access.key", "aws.session.token", "aws.credentials.file"
	s.Together(id, secret)
	s.Together(secret, id)
	s.Together(token, id)
	s.AtMostOne(id, file, "aws.credentials.provider.class")
	name := s.Text(file)
	if name == "" {
		return awsFixed(s.Name(id), aws.Credentials{AccessKeyID: s.Text(id), SecretAccessKey: s.Text(secret), SessionToken: s.Text(token)})
	}
	read := func(context.Context) (aws.Credentials, error) {
		text, err := textfile.ReadFile(name)
		found := map[string]string{}
		for line := range strings.Lines(string(text)) {
			if i := strings.IndexAny(line, "=:"); i > 0 {
				// Java writes a backslash before = and :. Keys and tokens contain none of their own.
				found[strings.TrimPrefix(strings.TrimSpace(line[:i]), objects.SettingPrefix)] = strings.ReplaceAll(strings.TrimSpace(line[i+1:]), `\`, "")
			}
		}
		if err == nil && (found[id] == "" || found[secret] == "") {
			err = fmt.Errorf("%s is incomplete: write the lines %s=… and %s=…", name, id, secret)
		}
		return aws.Credentials{AccessKeyID: found[id], SecretAccessKey: found[secret], SessionToken: found[token]}, err
	}
	if _, err := read(context.Background()); err != nil {
		s.Fail("%s: %w", s.Name(file), err)
	}
	return awsSource{s.Name(file), aws.CredentialsProviderFunc(read)}
}

// ofClass returns the source that a provider class of the AWS SDK for Java stands for.
func (s awsSources) ofClass(class string) awsSource {
	setting := s.Name("aws.credentials.provider.class")
	known := []string{"AnonymousCredentialsProvider", "DefaultCredentialsProvider", environmentClass, webIdentityClass, profileClass, containerClass, instanceClass}
	if class == "DefaultCredentialsProvider" {
		class = ""
	} else if class != "" && !slices.Contains(known, class) {
		s.Fail("%s names a class that gregor cannot run: remove the setting, or use %s followed by one of %s", setting, awsClassPrefix, strings.Join(known, ", "))
	}
	source := s.find(class)
	switch {
	case source.provider != nil:
	case class != "":
		s.Fail("%s names %s, but the environment has nothing for it, or has credentials that come before it: set only its variables, or remove the setting", setting, class)
	case s.profile.isChosen:
		s.Fail("the AWS profile %s has no credentials, or incomplete ones: add them, or select another profile with AWS_PROFILE. %s", s.profile.name, awsFileRules)
	default:
		s.Fail("there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or %s and %s. %s",
			s.Name("aws.access.key.id"), s.Name("aws.secret.access.key"), awsFileRules)
	}
	return source
}

// find returns the source of a class, or of any class for "". It reads the variables with keys itself, because an
// embedded node may have another environment than its process.
func (s awsSources) find(class string) awsSource {
	value := aws.Credentials{AccessKeyID: s.Variable("AWS_ACCESS_KEY_ID"), SecretAccessKey: s.Variable("AWS_SECRET_ACCESS_KEY"), SessionToken: s.Variable("AWS_SESSION_TOKEN")}
	if class != "" && class != environmentClass || value.AccessKeyID+value.SecretAccessKey == "" {
		return s.fromDefaultChain(class)
	}
	if !value.HasKeys() {
		s.Fail("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set: set both or neither")
	}
	return awsFixed("AWS_ACCESS_KEY_ID", value)
}
