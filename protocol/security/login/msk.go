package login

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// mskMechanism is the login of Amazon MSK: a request that is signed with the keys of an IAM identity. Only commands have it.
const mskMechanism = "AWS_MSK_IAM"

// AWSKeys gives the present keys of an IAM identity. It is safe for concurrent use.
type AWSKeys interface {
	Get(context.Context) (id, secret, sessionToken string, _ error)
	// Hide returns an error without the keys that Get has returned.
	Hide(error) error
}

// OpenAWSKeys finds the identity for the options of a login module, and for a broker's host. The program sets it, so that
// other importers of this package do not link Amazon's SDK.
var OpenAWSKeys = func(options map[string]string, host string) (AWSKeys, error) {
	return nil, errors.New("this program was built without Amazon's SDK")
}

// Error is a login that has failed because of the user's identity.
type Error struct{ Problem, Fix string }

func (e *Error) Error() string { return e.Problem + ". " + e.Fix }

// mskLogin finds its keys at the first login, when it knows a host.
type mskLogin struct {
	options map[string]string
	opening sync.Once
	keys    AWSKeys
	openErr error
}

// mskLogin needs no login module, because the keys are usually in the environment.
func (s scope) mskLogin() (*mskLogin, error) {
	section, err := s.findSection()
	if err != nil || len(section.modules) == 0 {
		return &mskLogin{}, err
	}
	const class = "software.amazon.msk.auth.iam.IAMLoginModule"
	if section.modules[0].Class != class {
		return nil, fmt.Errorf("%s: for %s the login module must be %s", section.place, mskMechanism, class)
	}
	return &mskLogin{options: section.modules[0].Options}, nil
}

func (l *mskLogin) logIn(ctx context.Context, nc net.Conn, host string) (net.Conn, error) {
	nc, err := (&conn.ClientLogin{Mechanism: mskMechanism, Start: l.start, AsksVersions: true}).LogIn(ctx, nc, host)
	if errors.Is(err, kerr.SaslAuthenticationFailed) { // the broker may quote the signed request, with its token
		err = &Error{fmt.Sprintf("the broker refuses the IAM identity (%v)", l.keys.Hide(err)), "Allow it kafka-cluster:Connect, and check this machine's clock"}
	}
	return nc, err
}

func (l *mskLogin) start(ctx context.Context, host string) (sasl.Client, error) {
	l.opening.Do(func() { l.keys, l.openErr = OpenAWSKeys(l.options, host) })
	auth, err := aws.Auth{UserAgent: "gregor"}, l.openErr
	if err == nil {
		auth.AccessKey, auth.SecretKey, auth.SessionToken, err = l.keys.Get(ctx)
	}
	if err != nil {
		return nil, &Error{mskMechanism + ": " + err.Error(), "'aws sts get-caller-identity' shows whether this environment has an identity"}
	}
	_, signed, err := auth.AsManagedStreamingIAMMechanism().Authenticate(ctx, net.JoinHostPort(host, "0")) // the port is not signed
	if err != nil {
		return nil, &Error{mskMechanism + ": " + err.Error(), "Set AWS_REGION"}
	}
	return func(challenge []byte) ([]byte, error) {
		if challenge != nil {
			return nil, nil
		}
		return signed, nil
	}, nil
}
