package commands

import (
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

// proxied is a cluster in this process behind a proxy that injects errors.
type proxied struct {
	*rig.Rig
	t     *testing.T
	proxy *faultproxy.Proxy
}

// startProxied starts a cluster in memory, unless the options name a folder.
func startProxied(t *testing.T, o rig.Options) *proxied {
	t.Helper()
	c := rig.StartOnSockets(t, o)
	return &proxied{c, t, faultproxy.Start(t, c.Addrs()...)}
}

// direct returns a client that does not use the proxy.
func (p *proxied) direct(options ...kgo.Opt) *kgo.Client {
	p.t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(p.Addrs()...), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(50 * time.Millisecond), kgo.ProducerLinger(0)}, options...)...)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(cl.Close)
	return cl
}

// run runs a line such as "topic list" or "kafka-topics.sh --list" through the proxy. Blanks separate its words.
// Arguments in `more` follow unchanged.
func (p *proxied) run(line string, more ...string) outcome {
	p.t.Helper()
	return p.runWithInput("", line, more...)
}

func (p *proxied) runWithInput(input, line string, more ...string) outcome {
	p.t.Helper()
	return runProgram(p.t, strings.NewReader(input), nil, p.words(line, more...)...)
}

// words returns the arguments for a line, with the address of the proxy. A script's option follows its name, because
// some scripts do not accept it after their subcommand.
func (p *proxied) words(line string, more ...string) []string {
	words, server := append(strings.Fields(line), more...), []string{"--bootstrap-server", p.proxy.Addr(1)}
	if strings.HasPrefix(line, "kafka-") {
		return append(append(words[:1:1], server...), words[1:]...)
	}
	return append(words, server...)
}

// outcome is what a command or script has printed, and its exit code.
type outcome struct {
	t              *testing.T
	line           string
	stdout, stderr string
	code           int
}

// programCommand prepares a process of gregor, or of a script if the first word begins with "kafka-".
func programCommand(t *testing.T, env []string, words ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, rig.Binary(t), words...)
	if len(words) > 0 && strings.HasPrefix(words[0], "kafka-") {
		cmd.Args = words
	}
	cmd.Env = append(append(os.Environ(), "GREGOR_PROFILE="), env...)
	return cmd
}

// stillTrying matches the notices about slow or failing brokers. Whether they appear depends on time.
var stillTrying = regexp.MustCompile(`(?m)^gregor: still trying: .*\n`)

// runProgram runs programCommand to its end. The outcome lacks the lines that stillTrying matches.
func runProgram(t *testing.T, input io.Reader, env []string, words ...string) outcome {
	t.Helper()
	cmd := programCommand(t, env, words...)
	cmd.Stdin = input
	o := outcomeOf(rig.LaunchCommand(t, cmd))
	o.stderr = stillTrying.ReplaceAllString(o.stderr, "")
	return o
}

// outcomeOf waits for the end of a program.
func outcomeOf(p *rig.Program) outcome {
	code := p.ExitCode()
	return outcome{p.T, strings.Join(p.Args, " "), p.Stdout.String(), p.Stderr.String(), code}
}

// want checks the exit code, and matches both outputs with regular expressions. An empty one matches everything.
func (o outcome) want(code int, stdout, stderr string) outcome {
	o.t.Helper()
	if o.code != code || !regexp.MustCompile(stdout).MatchString(o.stdout) || !regexp.MustCompile(stderr).MatchString(o.stderr) {
		o.t.Errorf("%s\nexit code %d, want %d\nstdout, want %s\n%.3000s\nstderr, want %s\n%.3000s", o.line, o.code, code, stdout, o.stdout, stderr, o.stderr)
	}
	return o
}

func TestCommandsGoOnAfterAnError(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 2, Topics: []rig.Topic{{Name: "a", Partitions: 2}, {Name: "b", Partitions: 2}}})
	p.run("group describe x y").want(1, `^$`, `^gregor: .*group x: GROUP_ID_NOT_FOUND.*\ngregor: .*group y: GROUP_ID_NOT_FOUND.*\n$`)

	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Name: "a", Error: kerr.InvalidTopicException})
	p.run("topic describe a").want(1, ``, `topic a: INVALID_TOPIC_EXCEPTION`)
	p.run("topic describe b").want(0, `PARTITION`, `^$`)

	p.proxy.Reset()
	dropped := p.proxy.Inject(faultproxy.Fault{Key: kmsg.ListOffsets, Broker: 2, Times: 1, Drop: true})
	p.run("topic describe a").want(0, `PARTITION`, `^$`)
	if dropped.Hits() != 1 || p.proxy.Count(kmsg.ListOffsets) < 3 {
		t.Errorf("%d of %d requests were dropped, want 1 of at least 3", dropped.Hits(), p.proxy.Count(kmsg.ListOffsets))
	}

	p.proxy.Refuse(2)
	if c, err := net.Dial("tcp", p.proxy.Addr(2)); err == nil {
		c.Close()
		t.Error("the proxy accepts connections to broker 2")
	}
	p.proxy.Reset()
	p.run("topic describe a").want(0, `PARTITION`, `^$`)
}
