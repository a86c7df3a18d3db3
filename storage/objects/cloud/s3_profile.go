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
	"github.com/aws/aws-sdk-go-v2/service/sts"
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
	options               map[string]string // see readSection
	err                   error             // it counts only if the credentials come from the profile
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
	lines := readSection(slices.Concat(p.configFiles, p.keyFiles), p.name, "profile "+p.name)
	p.options = lines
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

// readSection returns the keys of the sections with one of the titles. A key that is indented below `s3 =` gets the prefix "s3.".
// It also reads profiles that the SDK skips or refuses: after a byte order mark, without the word "profile" in the config file,
// or with an option of another tool such as retry_mode=legacy.
func readSection(files []string, titles ...string) map[string]string {
	found := map[string]string{}
	for _, name := range files {
		text, _ := textfile.ReadFile(name) // a service may be denied its home folder
		lines := parseSection(string(text), titles)
		if lines["aws_access_key_id"] != "" {
			delete(found, "aws_session_token") // it belongs to the keys of the other file
		}
		maps.Copy(found, lines)
	}
	return found
}

func parseSection(text string, titles []string) map[string]string {
	lines := map[string]string{}
	inside, parent, parentIndent := false, "", 0
	for line := range strings.Lines(text) {
		indent := len(line) - len(strings.TrimLeft(line, " \t"))
		line = strings.TrimSpace(iniComment.ReplaceAllString(line, ""))
		if strings.HasPrefix(line, "[") {
			title := strings.Join(strings.Fields(strings.Trim(line, "[]")), " ")
			inside, parent = slices.Contains(titles, title), ""
			continue
		}
		i := strings.IndexAny(line, "=:")
		if !inside || i <= 0 {
			continue
		}
		key, value := strings.TrimSpace(line[:i]), unquote(strings.TrimSpace(line[i+1:]))
		switch {
		case parent != "" && indent > parentIndent:
			lines[parent+"."+key] = value
		case value == "":
			lines[key], parent, parentIndent = "", key, indent
		default:
			lines[key], parent = value, ""
		}
	}
	return lines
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
	var variant sts.EndpointResolverOptions
	if s.profile.RoleARN != "" || s.profile.SSORoleName != "" {
		variant = s.stsOptions().EndpointOptions
	}
	retrieve := func(ctx context.Context) (aws.Credentials, error) { return s.retrieveFromProfile(ctx, variant) }
	return awsSource{"the AWS profile " + s.profile.name, aws.CredentialsProviderFunc(retrieve)}
}

// retrieveFromProfile reads the files again, because somebody may have replaced them.
func (s awsSources) retrieveFromProfile(ctx context.Context, variant sts.EndpointResolverOptions) (keys aws.Credentials, err error) {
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
		keys, err = s.retrieveRole(ctx, variant)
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

func (s awsSources) retrieveRole(ctx context.Context, variant sts.EndpointResolverOptions) (aws.Credentials, error) {
	loaded, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(s.profile.name), config.WithRegion(s.region),
		config.WithUseFIPSEndpoint(variant.UseFIPSEndpoint), config.WithUseDualStackEndpoint(variant.UseDualStackEndpoint),
		config.WithSharedConfigFiles(s.profile.configFiles), config.WithSharedCredentialsFiles(s.profile.keyFiles),
		config.WithHTTPClient(s.buildableClient()), config.WithLogger(logging.Nop{}), config.WithAPIOptions([]func(*middleware.Stack) error{requireKeys}),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = s.client.forCredentials() }),
		config.WithDefaultsMode(aws.DefaultsModeLegacy)) // the mode "auto" would ask the metadata service
	if err != nil {
		return aws.Credentials{}, err
	}
	return loaded.Credentials.Retrieve(ctx)
}
