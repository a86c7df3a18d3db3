package guide

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

var codeSpan = regexp.MustCompile("`([^`]+)`")

// codeLines returns the code in the sentences of a page, and the lines of its blocks in one language. It includes the
// blocks that do not run.
func (p *page) codeLines(language string) []string {
	var lines []string
	for _, m := range codeSpan.FindAllStringSubmatch(p.prose, -1) {
		lines = append(lines, strings.ReplaceAll(m[1], "\n", " "))
	}
	for _, st := range p.steps {
		if st.kind == language {
			lines = append(lines, strings.Split(strings.ReplaceAll(st.text, "\\\n", " "), "\n")...)
		}
	}
	return lines
}

var gregorCommand = regexp.MustCompile(`(?:^|[|(] ?|&& )gregor ([^|&#()]*)`)

// helpTexts has the output of --help, by command.
type helpTexts map[string]string

func (h helpTexts) of(t *testing.T, command []string) string {
	key := strings.Join(command, " ")
	if h[key] == "" {
		program, err := node.Build()
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command(program, slices.Concat(command, []string{"--help"})...).CombinedOutput()
		if err != nil {
			t.Fatalf("gregor %s --help: %v\n%s", key, err, out)
		}
		h[key] = string(out)
	}
	return h[key]
}

// check returns an error if the arguments of gregor name a command or a flag that --help does not list.
func (h helpTexts) check(t *testing.T, args []string) error {
	if len(args) == 2 && args[0] == "help" && strings.Contains(h.of(t, nil), "\n  gregor "+args[1]+" ") { // a help topic
		return nil
	}
	var command []string
	for len(args) > 0 && !strings.HasPrefix(args[0], "-") && strings.Contains(h.of(t, command), "[command]") {
		if args[0] == "completion" { // --help does not list it
			return nil
		}
		if !strings.Contains(h.of(t, command), "\n  "+args[0]+" ") || args[0] == "gregor" {
			return fmt.Errorf("there is no command %q", args[0])
		}
		command, args = append(command, args[0]), args[1:]
	}
	_, flags, _ := strings.Cut(h.of(t, command), "\nFlags:")
	for _, arg := range args {
		name, _, _ := strings.Cut(arg, "=")
		if regexp.MustCompile(`^--?[a-zA-Z]`).MatchString(name) && !regexp.MustCompile(`(?m)^ +(-\w, )?`+regexp.QuoteMeta(name)+`[, ]`).MatchString(flags) {
			return fmt.Errorf("there is no flag %s", name)
		}
	}
	return nil
}

func TestCommandsAndFlagsExist(t *testing.T) {
	help := helpTexts{}
	for _, wrong := range []string{"topics", "topic remove orders", "topic create orders --partition 3", "--node 3", "help nothing"} {
		if help.check(t, strings.Fields(wrong)) == nil {
			t.Errorf("gregor %s is accepted", wrong)
		}
	}
	for _, file := range guidePages(t) {
		for _, line := range readPage(t, file).codeLines("sh") {
			for _, m := range gregorCommand.FindAllStringSubmatch(line, -1) {
				if err := help.check(t, strings.Fields(m[1])); err != nil {
					t.Errorf("%s: %s: %v", file, line, err)
				}
			}
		}
	}
}

var (
	dottedName = regexp.MustCompile(`^([a-z][a-z0-9-]*(?:\.[a-z0-9-]+)+)(?:=|$)`)
	fileName   = regexp.MustCompile(`\.(properties|pem|key|sh|md|go|mod|xml|py|mjs)$`)
	// otherNames look like keys of a server, but are keys of clients, features, loggers and ids.
	otherNames = strings.Fields(`check.crcs enable.idempotence client.rack partitioner.rack.aware group.protocol group.remote.assignor isolation.level max.poll.interval.ms sasl.mechanism security.protocol
		transaction.timeout.ms kraft.version metadata.version broker.groups cluster.id max.poll.records fetch.min.bytes share.acquire.mode
		share.acknowledgement.mode transaction.version share.version values.yaml image.name external.host metrics.secret confirm.reordering mirror.source max.request.size
		application.id application.server num.standby.replicas session.timeout.ms heartbeat.interval.ms client.tag.zone replication.factor
		memory.max memory.high state.dir streams.version directory.id partition.metadata transactional.id group.id partition.assignment.strategy
		schema.registry.url basic.auth.user.info basic.auth.credentials.source bearer.auth.token java.security
		auto.offset.reset group.instance.id message.timeout.ms enable.gapless.guarantee socket.timeout.ms
		metadata.broker.list sasl.mechanisms sasl.username sasl.password sasl.oauthbearer.method https.ca.location sasl.kerberos.keytab
		sasl.kerberos.principal ssl.ca.location ssl.certificate.location ssl.key.location enable.ssl.certificate.verification
		bootstrap.servers linger.ms batch.size delivery.timeout.ms enable.auto.commit ssl.crl.location message.timestamp.difference.max.ms external.enabled
		metadata.recovery.strategy buffer.memory fetch.max.wait.ms max.in.flight.requests.per.connection max.partition.fetch.bytes
		auto.commit.interval.ms host.docker.internal key.separator max.block.ms metadata.max.age.ms receive.message.max.bytes server.log
		listener.name.clients redpanda.remote.write write.caching brokers.replicas ca.crt tls.crt
		oauth.fallback.username.claim oauth.fallback.username.prefix`)
)

func isKey(name string) bool {
	if _, base, ok := configs.SplitListener(name); ok {
		name = base
		if strings.HasSuffix(name, ".sasl.jaas.config") { // it follows the name of a mechanism
			return true
		}
	}
	for _, kind := range []configs.Kind{configs.Broker, configs.Topic, configs.Group} {
		if _, ok := configs.Lookup(kind, name); ok {
			return true
		}
	}
	return configs.Passthrough(name, nil)
}

func TestKeysExist(t *testing.T) {
	found := 0
	for _, file := range guidePages(t) {
		for _, line := range readPage(t, file).codeLines("properties") {
			m := dottedName.FindStringSubmatch(line)
			if m == nil || fileName.MatchString(m[1]) || slices.Contains(otherNames, m[1]) {
				continue
			}
			if found++; !isKey(m[1]) {
				t.Errorf("%s: %s is not a configuration key: correct it, or add it to otherNames", file, m[1])
			}
		}
	}
	if found < 100 {
		t.Errorf("found only %d keys", found)
	}
}

// TestGoCodeOfReadmeIsAnExample checks that the statements in README.md are those of an example, which go test runs.
// README.md leaves out the handling of errors.
func TestGoCodeOfReadmeIsAnExample(t *testing.T) {
	example, err := os.ReadFile(filepath.Join(root, "gregortest", "example_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	steps := readPage(t, "README.md").steps
	i := slices.IndexFunc(steps, func(st step) bool { return st.kind == "go" })
	if i < 0 {
		t.Fatal("README.md has no Go code")
	}
	code := regexp.MustCompile(`(?m)^err = (.*)`).ReplaceAllString(regexp.MustCompile(` // .*`).ReplaceAllString(steps[i].text, ""), "check($1)")
	if line := missingLine(code, string(example)); line != "" {
		t.Errorf("README.md has %s, but example_test.go does not", line)
	}
}
