package rig

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"time"

	"github.com/spf13/pflag"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/gregorbroker/gregor/internal/invariant"
	server "github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// simulatedCommands read the arguments of a command, and return its work. They know only the flags that tests of the server
// need. tests/process tests the real commands.
var simulatedCommands = map[string]func(p *simulated, args []string, out io.Writer) (func() error, error){
	"format": (*simulated).format,
	"server": (*simulated).server,
}

func readProperties(file string, overrides []string) (map[string]string, error) {
	props, err := properties.ReadNodeFile(file)
	if err != nil {
		return nil, err
	}
	return props, properties.Override(props, overrides)
}

// load reads a configuration, and mounts its directories.
func (p *simulated) load(file string, overrides []string) (cfg *config.Node, warnings []string, err error) {
	props, err := readProperties(file, overrides)
	if err != nil {
		return nil, nil, err
	}
	if cfg, err = config.Load(props); err != nil {
		return nil, nil, err
	}
	p.files = p.machine.mount(cfg)
	return cfg, append(cfg.MissingValues(), config.Warnings(props)...), nil
}

func (p *simulated) format(args []string, out io.Writer) (func() error, error) {
	f := pflag.NewFlagSet("format", pflag.ContinueOnError)
	file, id, release := f.StringP("config", "c", "", ""), f.StringP("cluster-id", "t", "", ""), f.String("release-version", "", "")
	standalone, initial, _ := f.Bool("standalone", false, ""), f.String("initial-controllers", "", ""), f.Bool("no-initial-controllers", false, "")
	features, users, again := f.StringArray("feature", nil, ""), f.StringArray("add-scram", nil, ""), f.Bool("ignore-formatted", false, "")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	cfg, _, err := p.load(*file, nil)
	if err != nil {
		return nil, err
	}
	o := format.Options{FS: p.files, NodeID: cfg.ID, ClusterID: *id, Dirs: cfg.AllDirs(), MetadataDir: cfg.MetadataDir, IgnoreFormatted: *again,
		Controller: cfg.Controller, Rand: rand.Reader, Now: time.Now()}
	if *standalone {
		o.Voters, err = format.Standalone(cfg, rand.Reader)
	} else if *initial != "" {
		o.Voters, err = format.ParseVoters(*initial, cfg.ControllerNames[0])
	}
	for _, user := range *users {
		record, invalid := format.ParseScram(user, rand.Reader)
		o.Scram, err = append(o.Scram, record), errors.Join(err, invalid)
	}
	given, invalid := format.ParseFeatures(*features)
	if err = errors.Join(err, invalid); err == nil {
		o.Levels, err = format.NewLevels(given, *release, len(cfg.Voters) == 0)
	}
	return func() error { return format.Run(o, out) }, err
}

func (p *simulated) server(args []string, out io.Writer) (_ func() error, err error) {
	f, level := pflag.NewFlagSet("server", pflag.ContinueOnError), zap.InfoLevel
	overrides := f.StringArray("override", nil, "")
	f.TextVar(&level, "log-level", level, "")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	o := server.Options{Version: inprocess.Version(), Dial: p.host.Dial,
		Reserve: func(address string, _ bool) (conn.Port, error) { return p.machine.network.Bind(p.host, address) }}
	text := zap.NewProductionEncoderConfig()
	text.EncodeTime, text.EncodeLevel, text.ConsoleSeparator = zapcore.TimeEncoderOfLayout("2006-01-02T15:04:05.000Z07:00"), zapcore.CapitalLevelEncoder, " "
	o.Log, p.mute = inprocess.Output{Core: zapcore.NewCore(zapcore.NewConsoleEncoder(text), zapcore.AddSync(out), zap.DebugLevel), Level: level}.Open()
	o.Config, o.Warnings, err = p.load(f.Arg(0), *overrides)
	o.FS = p.files
	o.ReadProperties = func() (map[string]string, error) { return readProperties(f.Arg(0), *overrides) }
	return func() error { return p.serve(o) }, err
}

// serve runs a node until it fails or a signal ends it.
func (p *simulated) serve(o server.Options) error {
	defer p.stop()
	n, err := server.Start(p.running, o)
	if err != nil {
		if errors.Is(err, context.Cause(p.running)) {
			return nil
		}
		return err
	}
	for p.running.Err() == nil && n.Err() == nil {
		select {
		case <-p.hangup:
			n.Reload()
		case <-n.Failed():
		case <-p.running.Done():
		}
	}
	failed := n.Err()
	if bug, ok := errors.AsType[invariant.Violation](failed); ok {
		panic(bug)
	}
	if p.alive.Err() != nil {
		n.Kill()
		return nil
	}
	return errors.Join(failed, n.Stop())
}
