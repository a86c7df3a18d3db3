package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

type mirrorFlags struct {
	Options // of the destination
	known   map[string]dial.Connection

	source, sourceConfig string
	sourceRegistry       string
	match, exclude       []string
	replicas             int16
	settings             []string
	noGroups, noAccess   bool
}

// MirrorCommand returns gregor mirror.
func MirrorCommand() *cobra.Command { return MirrorCommandWith(nil) }

// MirrorCommandWith is MirrorCommand for a program that already has the connections to some sources. --source gives their names.
func MirrorCommandWith(sources map[string]dial.Connection) *cobra.Command {
	f := &mirrorFlags{known: sources}
	cmd := command.Group("mirror", "Replicate another cluster with its offsets, for migration or failover",
		`  gregor mirror run --source old:9092 -b new:9092
  gregor mirror status -b new:9092
  gregor mirror promote --source old:9092 -b new:9092 --execute`,
		f.runCommand(), f.statusCommand(), f.promoteCommand(), f.demoteCommand())
	f.Register(cmd)
	return cmd
}

func (f *mirrorFlags) registerSource(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.source, "source", "", "the other `cluster`: a profile, or host:port, comma separated")
	fl.StringVar(&f.sourceConfig, "source-config", "", "`file` of a Java or librdkafka client for the source")
	fl.StringVar(&f.sourceRegistry, "source-registry", "", "`URL` of the schema registry, for a source that shows no topic _schemas (default: schema.registry.url of the source's file)")
	fl.StringArrayVar(&f.match, "match", nil, "also the topics whose whole name matches this `regexp`")
	fl.StringArrayVar(&f.exclude, "exclude", nil, "leave out the topics whose whole name matches this `regexp`")
}

func (f *mirrorFlags) registerReplicas(cmd *cobra.Command) {
	cmd.Flags().Int16Var(&f.replicas, "replicas", 0, "replicas of a new copy (default: as on the source, at most one for each broker)")
}

func (f *mirrorFlags) registerNoAccess(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.noAccess, "no-access", false, "leave out ACLs, quotas and users")
}

func (f *mirrorFlags) registerNoGroups(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.noGroups, "no-groups", false, "leave out the offsets and settings of groups and queues")
}

func (f *mirrorFlags) selection(names []string) (s mirror.Selection, err error) {
	s.Names = slices.Compact(slices.Sorted(slices.Values(names)))
	s.AddsRedriveNotes, s.AddsQueueLetters = true, &mirror.QueueLetters{}
	for flag, patterns := range map[string][]string{"--match": f.match, "--exclude": f.exclude} {
		for _, pattern := range patterns {
			if _, err := configs.WholeNames(pattern); err != nil {
				return s, human.Usage("%s: %v; write a regular expression, such as 'orders.*'", flag, err)
			} else if pattern == "" { // as from a variable that is not set
				return s, human.Usage("%s is empty; write a regular expression, such as 'orders.*'", flag)
			}
		}
	}
	if s.Match, err = configs.WholeNames(strings.Join(f.match, "|")); err != nil {
		return s, human.AsUsage(err)
	}
	if s.Exclude, err = configs.WholeNames(strings.Join(f.exclude, "|")); err != nil {
		return s, human.AsUsage(err)
	}
	return s, nil
}

// options checks the flags, and leaves the clusters out.
func (f *mirrorFlags) options(names []string) (o mirror.Options, err error) {
	o = mirror.Options{Replicas: f.replicas, NoGroups: f.noGroups, NoAccess: f.noAccess, Settings: map[string]string{}}
	if f.source == "" && f.sourceConfig == "" {
		return o, human.Usage("name the other cluster: --source HOST:PORT, or --source PROFILE")
	}
	if f.replicas < 0 {
		return o, human.Usage("--replicas must be positive")
	}
	settings, err := topic.ParseConfigs(f.settings)
	if err != nil {
		return o, err
	}
	for key, value := range settings {
		if key == prop.GregorMirrorSource.Name() {
			return o, human.Usage("--config: the mirror sets %s itself", key)
		}
		o.Settings[key] = *value
	}
	o.Topics, err = f.selection(names)
	return o, err
}

var mirrorClientOptions = []kgo.Opt{kgo.ClientID(mirror.ClientID)}

func openMirrorCluster(o *Options) (c mirror.Cluster, err error) {
	if c.Client, err = o.Open(mirrorClientOptions...); err != nil {
		return c, err
	}
	if c.Dialer, err = o.Dialer(); err != nil {
		c.Client.Close()
	}
	return c, err
}

// openSource also returns the way to the source's registry.
func (f *mirrorFlags) openSource() (source mirror.Cluster, way dial.Connection, err error) {
	if c, isKnown := f.known[f.source]; isKnown {
		cl, err := c.Open(mirrorClientOptions...)
		return mirror.Cluster{Client: cl, Dialer: c.Dialer}, c, err
	}
	o, err := f.sourceOptions()
	if err == nil {
		way, err = o.Connection()
	}
	if err == nil {
		source, err = openMirrorCluster(o)
	}
	return source, way, err
}

func (f *mirrorFlags) sourceOptions() (*Options, error) {
	// A mirror only reads the source, and must go on while that has no controller.
	o := &Options{Config: f.sourceConfig, RegistryURL: f.sourceRegistry, Output: f.Output, SkipQuorumCheck: true}
	isProfile := slices.Contains(Profiles(), f.source)
	switch {
	case isProfile && f.sourceConfig != "":
		return nil, human.Usage("--source names a profile, which has its own properties; leave out --source-config")
	case isProfile:
		o.Profile = f.source
	case f.source != "":
		o.Brokers = []string{f.source}
	default:
		if servers, err := o.Property("bootstrap.servers"); err == nil && servers == "" {
			return nil, human.Usage("%s has no bootstrap.servers; add --source HOST:PORT", f.sourceConfig)
		}
	}
	return o, nil
}

// withMirror connects to both clusters. A signal ends the context.
func (f *mirrorFlags) withMirror(cmd *cobra.Command, o mirror.Options, do func(context.Context, *mirror.Mirror) error) (err error) {
	if o.Destination, err = openMirrorCluster(&f.Options); err != nil {
		return err
	}
	defer o.Destination.Client.Close()
	o.Login = f.UserName()
	var source dial.Connection
	if o.Source, source, err = f.openSource(); err != nil {
		return f.sourceError(err)
	}
	defer o.Source.Client.Close()
	ctx, stop := untilSignal(cmd)
	defer stop()
	if source.Registry.URLs != nil {
		if o.Registry, err = schema.Open(ctx, source, o.Source.Client); err != nil {
			return fmt.Errorf("--source-registry: %w", err)
		}
		defer o.Registry.Close()
	}
	m, err := mirror.New(ctx, o)
	if err != nil {
		return err
	}
	return do(ctx, m)
}

// sourceError mentions profiles for a bare word, which was taken for a host.
func (f *mirrorFlags) sourceError(err error) error {
	if f.source == "" || strings.ContainsAny(f.source, ".:,") || slices.Contains(Profiles(), f.source) {
		return fmt.Errorf("--source: %w", err)
	}
	return fmt.Errorf("--source: there is no profile %q, and as an address: %w", f.source, err)
}
