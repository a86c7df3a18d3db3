package console

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/human"
)

// flags are the flags of `gregor console`.
type flags struct {
	Options
	cluster                  cli.Options
	listen, certificate, key string
}

// Command returns `gregor console`.
func Command() *cobra.Command {
	f := &flags{}
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Serve the web console for a cluster",
		Long: `Serves the web console for any cluster, also for Apache Kafka, until Ctrl+C.

Everybody who opens it acts as the user of the profile or --command-config, so
only this machine can connect, and the printed address has a random token.
With --login, each user logs in with their own password or token instead. The
file then gives only TLS and the mechanism to try first.`,
		Example: `  gregor console -b broker:9092
  gregor console --profile prod --read-only --hide-records
  gregor console --profile prod --login --listen :8443 --tls-cert cert.pem --tls-key key.pem`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.cluster.Register(cmd)
	f.cluster.RegisterRegistry()
	set := cmd.Flags()
	set.StringVar(&f.listen, "listen", "localhost:9095", "`address` of the console; if the default is taken, a free port is used")
	set.StringVar(&f.ClusterName, "cluster-name", "", "`name` of the cluster on every page (default: that of the profile)")
	set.BoolVar(&f.Logins, "login", false, "make each user log in with their own password or token")
	set.BoolVar(&f.ReadOnly, "read-only", false, "refuse all changes")
	set.BoolVar(&f.HideRecords, "hide-records", false, "show no keys, values or headers of records")
	set.StringVar(&f.certificate, "tls-cert", "", "PEM `file` with the certificate chain for HTTPS; a renewed one is used without a restart")
	set.StringVar(&f.key, "tls-key", "", "PEM `file` with the private key of --tls-cert")
	set.StringSliceVar(&f.AllowedHosts, "allowed-hosts", nil, "host `names` under which browsers reach the console, comma separated")
	set.BoolVar(&f.AllowAnonymous, "allow-anonymous", false, "let anybody use the console without --login or a token in its address, also from other machines")
	return cmd
}

func (f *flags) run(cmd *cobra.Command) error {
	asJSON, err := command.WantsJSON(f.cluster.Output)
	if err != nil {
		return err
	}
	f.ClusterName = cmp.Or(f.ClusterName, f.cluster.ProfileOfCluster())
	f.Log = newLog(cmd.ErrOrStderr())
	s, err := f.server()
	if err != nil {
		return err
	}
	if f.Logins {
		err = f.connectWithLogins(cmd.Context(), &s.options)
	} else {
		err = f.connect(cmd.Context(), &s.options)
	}
	if err != nil {
		return err
	}
	if err := s.Listen(!cmd.Flags().Changed("listen")); err != nil {
		return err
	}
	ctx, stop := cmd.Context(), context.CancelFunc(func() {})
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP) // the jobs must also clean up when the terminal is closed
	}
	defer stop()
	signal.Ignore(syscall.SIGPIPE)
	defer s.Close(context.Background()) // a second signal ends the process
	for _, warning := range s.Warnings() {
		f.Log.Warn(warning)
	}
	s.Start(f.cluster.Brokers)
	if asJSON {
		err = json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]string{"url": s.URL()})
	} else {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "The console is at %s\nCtrl+C stops it.\n", s.URL())
	}
	if err == nil {
		<-ctx.Done()
	}
	return err
}

func newLog(w io.Writer) *zap.Logger {
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{TimeKey: "ts", EncodeTime: zapcore.RFC3339TimeEncoder,
		LevelKey: "level", EncodeLevel: zapcore.CapitalLevelEncoder, MessageKey: "msg", ConsoleSeparator: " "})
	return zap.New(zapcore.NewCore(encoder, zapcore.Lock(zapcore.AddSync(human.LogWriter(w))), zapcore.InfoLevel))
}

// server checks the flags of the port.
func (f *flags) server() (*Server, error) {
	s := &Server{options: f.Options, address: f.listen, setting: "--listen"}
	if _, port, err := net.SplitHostPort(f.listen); err != nil || port == "" {
		return nil, human.Usage("--listen %q: write host:port, such as localhost:9095", f.listen)
	}
	if err := checkHosts(f.AllowedHosts); err != nil {
		return nil, human.Usage("--allowed-hosts: %v", err)
	}
	if !f.Logins && !f.AllowAnonymous {
		s.options.token = rand.Text()
	}
	switch {
	case !s.isLocal() && !f.Logins && !f.AllowAnonymous:
		return nil, human.Usage("--listen %s: other machines could use the cluster with your permissions: listen on localhost, or add --login or --allow-anonymous", f.listen)
	case (f.certificate == "") != (f.key == ""):
		return nil, human.Usage("--tls-cert and --tls-key must be given together")
	case f.certificate == "":
		return s, nil
	}
	var present atomic.Pointer[tls.Config]
	read := func() error {
		pair, err := f.readKeyPair()
		if err != nil {
			return fmt.Errorf("--tls-cert and --tls-key: %w", err)
		}
		present.Store(&tls.Config{Certificates: []tls.Certificate{pair}})
		return nil
	}
	r := s.addRenewal(read)
	s.tls = func() *tls.Config {
		r.run(renewalInterval)
		return present.Load()
	}
	return s, read()
}

func (f *flags) readKeyPair() (tls.Certificate, error) {
	chain, chainErr := readPEM(f.certificate)
	key, keyErr := readPEM(f.key)
	if err := cmp.Or(chainErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(chain, key)
}

func readPEM(path string) ([]byte, error) {
	raw, err := textfile.ReadBytes(path, textfile.MaxSettingsBytes)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(textfile.NewReader(bytes.NewReader(raw)))
}

// connect checks that the cluster accepts the user of the file. The pages show commands with the same flags.
func (f *flags) connect(ctx context.Context, o *Options) (err error) {
	namesBrokers := f.cluster.Brokers != nil
	cl, err := f.cluster.Open()
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, dial.Timeout)
	defer cancel()
	// The bootstrap address may be down when the first page is opened. After an error, that page looks for the brokers.
	if brokers, err := admin.Metadata(ctx, cl, []string{}); err == nil {
		o.known = new(health.Known)
		o.known.Learn(brokers)
	}
	if o.Connection, err = f.cluster.Connection(); err != nil {
		return err
	}
	if f.cluster.Config != "" {
		file, err := filepath.Abs(f.cluster.Config)
		if err != nil {
			return err
		}
		o.ClientFlags = []string{"--command-config", file}
	} else if f.cluster.Profile != "" {
		o.ClientFlags = []string{"--profile", f.cluster.Profile}
	}
	if o.ClientFlags != nil && namesBrokers {
		o.ClientFlags = append(o.ClientFlags, "-b", strings.Join(f.cluster.Brokers, ","))
	}
	return nil
}

// connectWithLogins checks that the cluster has logins. It does not read the user of the file.
func (f *flags) connectWithLogins(ctx context.Context, o *Options) error {
	protocol, err := f.cluster.Property("security.protocol")
	if err != nil {
		return err
	}
	mechanism, _ := f.cluster.Property("sasl.mechanism") // the file was just read
	o.Mechanism = strings.ToUpper(mechanism)
	f.cluster.Properties = map[string]string{"security.protocol": strings.TrimPrefix(strings.ToUpper(protocol), "SASL_")}
	if o.Connection, err = f.cluster.Connection(); err != nil {
		return err
	}
	if _, err := newAuthenticator(o.Connection, "", new(health.Known)).methods(ctx); err != nil {
		return fmt.Errorf("--login: %w", err)
	}
	return nil
}
