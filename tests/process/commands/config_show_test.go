package commands

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestConfigShowAllIncludesOwnKeys(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t"}},
		Properties: map[string]string{"gregor.client.metrics.otlp.headers": "Authorization=hunter2"}})
	broker := p.run("config show broker 1 --all")
	broker.want(0, `\ngregor.slow.connections.max +10000 +DEFAULT_CONFIG\n`, `^$`)
	broker.want(0, `\ngregor.client.metrics.otlp.headers +\(sensitive\) +STATIC_BROKER_CONFIG\n`, `^$`)
	p.run("config show topic t --all").want(0, `\ngregor.mirror.source +- +DEFAULT_CONFIG\n`, `^$`)
	p.run("config show group g --all").want(0, `\ngregor.share.order +none +DEFAULT_CONFIG\n`, `^$`)

	for line, unwanted := range map[string]string{
		"config show broker 1 --all -o json":           "hunter2",
		"config show broker 1 --all":                   "controller.performance.sample.period.ms", // it has no effect
		"config show group g":                          "gregor.",
		"kafka-configs.sh --describe --all --broker 1": "gregor.slow.connections.max",
		"kafka-configs.sh --describe --all --topic t":  "gregor.",
	} {
		if out := p.run(line).want(0, ``, `^$`).stdout; strings.Contains(out, unwanted) {
			t.Errorf("%s shows %s:\n%s", line, unwanted, out)
		}
	}
}
