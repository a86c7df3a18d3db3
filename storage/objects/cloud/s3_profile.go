package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/storage/objects"
)

// awsProfile is a profile in the files of Amazon's tools.
type awsProfile struct {
	config.SharedConfig
	name                  string
	variable              string // that names the profile; empty for the default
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
	p := awsProfile{name: cmp.Or(name, "default"), variable: variable, configFiles: files("AWS_CONFIG_FILE", "config"), keyFiles: files("AWS_SHARED_CREDENTIALS_FILE", "credentials")}
	return p.read()
}

func (p awsProfile) read() awsProfile {
	p.SharedConfig, p.err = config.LoadSharedConfigProfile(context.Background(), p.name, func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = p.configFiles, p.keyFiles
	})
	lines := p.readLines()
	p.Region, p.RoleARN = cmp.Or(p.Region, lines["region"]), cmp.Or(p.RoleARN, lines["role_arn"])
	keys := aws.Credentials{AccessKeyID: lines["aws_access_key_id"], SecretAccessKey: lines["aws_secret_access_key"], SessionToken: lines["aws_session_token"]}
	switch {
	case p.hasCredentials() && p.err == nil:
	case p.RoleARN == "" && (keys.HasKeys() || lines["credential_process"] != ""):
		p.Credentials, p.CredentialProcess, p.err = keys, lines["credential_process"], nil
	case p.RoleARN != "" && p.err == nil:
		p.err = fmt.Errorf("the AWS profile %s assumes a role without credentials: add source_profile or credential_source", p.name)
	case cmp.Or(p.RoleARN, keys.AccessKeyID, keys.SecretAccessKey, lines["sso_role_name"], lines["login_session"], lines["source_profile"], lines["web_identity_token_file"]) != "":
		p.err = fmt.Errorf("the AWS profile %s is malformed (%w): correct it", p.name, cmp.Or(p.err, errors.New("its credentials are incomplete")))
	case p.variable != "":
		p.err = fmt.Errorf("%s names the profile %s, which has no credentials: add them, or unset the variable", p.variable, p.name)
	case !errors.As(p.err, new(config.SharedConfigLoadError)):
		p.err = nil
	}
	return p
}

var iniComment = lazyregexp.New(`(^|\s)[#;].*`)

// readLines is for profiles that the SDK skips or refuses: after a byte order mark, without the word "profile" in the
// config file, or with an option of another tool such as retry_mode=legacy.
func (p awsProfile) readLines() map[string]string {
	found := map[string]string{}
	for _, name := range slices.Concat(p.configFiles, p.keyFiles) {
		text, _ := textfile.ReadFile(name) // a service may be denied its home folder
		inside, lines := false, map[string]string{}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(iniComment.ReplaceAllString(line, ""))
			if strings.HasPrefix(line, "[") {
				inside = line == "["+p.name+"]" || line == "[profile "+p.name+"]"
			} else if i := strings.IndexAny(line, "=:"); inside && i > 0 {
				lines[strings.TrimSpace(line[:i])] = unquote(strings.TrimSpace(line[i+1:]))
			}
		}
		if lines["aws_access_key_id"] != "" {
			delete(found, "aws_session_token") // it belongs to the keys of the other file
		}
		maps.Copy(found, lines)
	}
	return found
}

func unquote(text string) string {
	for _, quote := range []string{`"`, "'"} {
		if parts := strings.Split(text, quote); len(parts) == 3 && parts[0]+parts[2] == "" {
			return parts[1]
		}
	}
	return text
}

func (p awsProfile) hasCredentials() bool {
	return p.Credentials.HasKeys() || cmp.Or(p.SourceProfileName, p.CredentialSource, p.WebIdentityTokenFile, p.CredentialProcess, p.SSORoleName, p.LoginSession) != ""
}

func (s awsSources) fromProfile() awsSource {
	if s.profile.err != nil {
		s.Fail("%w", s.profile.err)
	}
	if !s.profile.hasCredentials() {
		return awsSource{}
	}
	return awsSource{"the AWS profile " + s.profile.name, aws.CredentialsProviderFunc(s.retrieveFromProfile)}
}

// retrieveFromProfile reads the files again, because somebody may have replaced them.
func (s awsSources) retrieveFromProfile(ctx context.Context) (keys aws.Credentials, err error) {
	switch p := s.profile.read(); {
	case p.err != nil:
		err = p.err
	case !p.hasCredentials(): // the SDK would go on to the role of the container or machine
		err = errors.New("they were removed from its file: add them again")
	case p.RoleARN == "" && p.Credentials.HasKeys():
		keys = p.Credentials
	case cmp.Or(p.RoleARN, p.SSORoleName, p.LoginSession) == "":
		keys, err = processcreds.NewProviderCommand(credentialProcess(p.CredentialProcess)).Retrieve(ctx)
	default:
		keys, err = s.retrieveRole(ctx)
	}
	if _, is := errors.AsType[*processcreds.ProviderError](err); is { // that error may quote the output, with its keys
		err = errors.New("credential_process failed or printed no valid credentials: run its command by hand")
	}
	return keys, err
}

// credentialProcess is a command line. The SDK would let it write into the log of the node.
type credentialProcess string

func (line credentialProcess) NewCommand(ctx context.Context) (*exec.Cmd, error) {
	cmd, err := processcreds.DefaultNewCommandBuilder{Args: []string{string(line)}}.NewCommand(ctx)
	if err == nil {
		cmd.Stdin, cmd.Stderr = nil, nil
		cmd.WaitDelay = 10 * time.Second // the SDK's timeout ends only the shell, whose children keep the output open
	}
	return cmd, err
}

func (s awsSources) retrieveRole(ctx context.Context) (aws.Credentials, error) {
	loaded, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(s.profile.name), config.WithRegion(s.region),
		config.WithSharedConfigFiles(s.profile.configFiles), config.WithSharedCredentialsFiles(s.profile.keyFiles),
		config.WithHTTPClient(s.buildableClient()), config.WithLogger(logging.Nop{}), config.WithAPIOptions([]func(*middleware.Stack) error{requireKeys}),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = s.client.forCredentials() }),
		config.WithDefaultsMode(aws.DefaultsModeLegacy)) // the mode "auto" would ask the metadata service
	if err != nil {
		return aws.Credentials{}, err
	}
	return loaded.Credentials.Retrieve(ctx)
}
