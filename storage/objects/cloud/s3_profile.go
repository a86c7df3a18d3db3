package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"

	"github.com/gregorbroker/gregor/storage/objects"
)

// awsProfile is a profile in the files of Amazon's tools.
type awsProfile struct {
	config.SharedConfig
	name                  string
	configFiles, keyFiles []string
	err                   error // it counts only if the credentials come from the profile
}

func readAWSProfile(s *objects.Settings) awsProfile {
	files := func(variable, base string) []string {
		if name := s.Variable(variable); name != "" {
			return []string{name}
		}
		if home := s.Variable("HOME", "USERPROFILE"); home != "" {
			return []string{filepath.Join(home, ".aws", base)}
		}
		return []string{} // nil would select the home folder of the process
	}
	variable, name := s.FirstVariable("AWS_PROFILE", "AWS_DEFAULT_PROFILE")
	p := awsProfile{name: cmp.Or(name, "default"), configFiles: files("AWS_CONFIG_FILE", "config"), keyFiles: files("AWS_SHARED_CREDENTIALS_FILE", "credentials")}
	p.SharedConfig, p.err = config.LoadSharedConfigProfile(context.Background(), p.name, func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = p.configFiles, p.keyFiles
	})
	switch missing, _ := errors.AsType[config.SharedConfigProfileNotExistError](p.err); {
	case missing.Profile == p.name && name == "":
		p.err = nil
	case missing.Profile == p.name:
		p.err = fmt.Errorf("%s names the profile %s, which has no credentials: add them, or unset the variable", variable, name)
	case p.err != nil:
		p.err = fmt.Errorf("the AWS profile %s is malformed (%w): correct it", p.name, p.err)
	}
	return p
}

func (s awsSources) fromProfile() awsSource {
	p := s.profile
	if p.err != nil {
		s.Fail("%w", p.err)
	}
	if !p.Credentials.HasKeys() && cmp.Or(p.SourceProfileName, p.CredentialSource, p.WebIdentityTokenFile, p.CredentialProcess, p.SSORoleName, p.LoginSession) == "" {
		if p.RoleARN != "" {
			s.Fail("the AWS profile %s assumes a role without credentials: add source_profile or credential_source", p.name)
		}
		return awsSource{}
	}
	return awsSource{"the AWS profile " + p.name, aws.CredentialsProviderFunc(s.retrieveFromProfile)}
}

// retrieveFromProfile reads the files again, because somebody may have replaced them.
func (s awsSources) retrieveFromProfile(ctx context.Context) (aws.Credentials, error) {
	loaded, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(s.profile.name), config.WithRegion(s.region),
		config.WithSharedConfigFiles(s.profile.configFiles), config.WithSharedCredentialsFiles(s.profile.keyFiles),
		config.WithHTTPClient(s.buildableClient()), config.WithLogger(logging.Nop{}), config.WithAPIOptions([]func(*middleware.Stack) error{requireKeys}),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = s.client.forCredentials() }),
		config.WithDefaultsMode(aws.DefaultsModeLegacy)) // the mode "auto" would ask the metadata service
	if err != nil {
		return aws.Credentials{}, err
	}
	keys, err := loaded.Credentials.Retrieve(ctx)
	if _, is := errors.AsType[*processcreds.ProviderError](err); is { // that error may quote the output, with its keys
		err = errors.New("credential_process failed or printed no valid credentials: run its command by hand")
	}
	if !keys.CanExpire && keys.Source != processcreds.ProviderName {
		keys = rereadSoon(keys)
	}
	return keys, err
}
