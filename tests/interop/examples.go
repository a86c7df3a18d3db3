package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

const examplesFolder = "examples/clients"

// examples runs the programs of docs/guide/clients.md. The commands of that page create their topic, user and ACLs.
func (s *suite) examples() {
	if *against == "apache" { // the cases need gregor init
		return
	}
	for _, example := range []struct {
		name    string
		command func(*c) []string
	}{
		{"java", func(t *c) []string { return t.javaCommandIn(examplesFolder, "Orders") }},
		{"confluent-python", func(t *c) []string { return t.pythonCommandIn(examplesFolder, "orders.py") }},
		{"kafka-python", func(t *c) []string { return t.pythonCommandIn(examplesFolder, "orders_kafka_python.py") }},
		{"franz-go", func(t *c) []string { return t.goCommandIn(examplesFolder) }},
		{"kafkajs", func(t *c) []string { return t.nodeCommandIn(examplesFolder, "orders.mjs") }},
		{"kcat", (*c).kcatExample},
	} {
		s.run("examples/"+example.name+"/plain", func(t *c) { t.runExample(example.command(t), (*exampleSite).startPlain) })
		s.run("examples/"+example.name+"/secured", func(t *c) { t.runExample(example.command(t), (*exampleSite).startSecured) })
	}
	s.run("examples/workers/secured", (*c).runSecuredWorkers)
}

// runSecuredWorkers gives each worker of docs/guide/queues.md a client's file, and only the ACLs of that page.
func (t *c) runSecuredWorkers() {
	e := t.newExampleSite()
	defer e.close()
	e.startSecured()
	asAdmin := func(script string) string {
		return e.mustSucceed(`gregor() { command gregor "$@" --command-config prod/admin/client.properties; }; ` + script)
	}
	asAdmin(`gregor topic create mails jobs results; gregor share create workers jobs --exactly-once --retry-delay 0
		gregor share create senders mails --retry-delay 0 --dead-letter-topic dlq.mails`)
	asAdmin(e.recipe("queues.md", "ACLs for workers"))
	for _, queue := range []struct {
		workers                       map[string][]string
		arguments, input, job, output string
	}{
		{t.plainWorkers(), "senders mails", "mails", "-bad", "dlq.mails"},
		{t.exactlyOnceWorkers(), "worker-1", "jobs", "-good", "results"},
	} {
		for language, command := range queue.workers {
			file := "librdkafka.properties"
			if language == "java" {
				file = "client.properties"
			}
			asAdmin("echo " + language + queue.job + " | gregor produce " + queue.input)
			worker := e.start(`"$@" prod/clients/billing/`+file+" "+queue.arguments, command...)
			e.soon(func() { e.wants(asAdmin("gregor consume "+queue.output), language+queue.job) })
			e.check(worker.Process.Signal(syscall.SIGTERM))
			e.check(worker.Wait())
		}
	}
}

// nodeCommandIn copies the program, because Node.js looks for packages beside it.
func (t *c) nodeCommandIn(folder, file string) []string {
	dir, err := clients.NodeModules(t.cache)
	t.check(err)
	source, err := os.ReadFile(filepath.Join(t.root, folder, file))
	t.check(err)
	program := filepath.Join(dir, file)
	t.check(os.WriteFile(program, source, 0o600))
	return []string{"node", program}
}

func (t *c) kcatExample() []string {
	t.check(needKcat())
	return []string{filepath.Join(t.root, examplesFolder, "orders.sh")}
}

// exampleSite is the working directory of an example, with the servers that run in it.
type exampleSite struct {
	*c
	dir     string
	servers []*exec.Cmd
}

func (t *c) newExampleSite() *exampleSite {
	dir, err := os.MkdirTemp("", "gregor-example-")
	t.check(err)
	program, err := filepath.Abs(t.gregor())
	t.check(err)
	t.check(os.Symlink(program, filepath.Join(dir, "gregor")))
	return &exampleSite{c: t, dir: dir}
}

func (t *c) runExample(command []string, start func(*exampleSite)) {
	e := t.newExampleSite()
	defer e.close()
	start(e)

	t.wants(e.mustSucceed(`exec "$@"`, command...), `^ann ordered apples$`)
	const consume = "gregor consume orders --command-config client.properties"
	t.wants(e.mustSucceed(consume), `\Aapples\n\z`)
	t.wantsNot(e.mustSucceed(consume+" --group billing"), "apples") // the example has committed its offset
}

func (e *exampleSite) startPlain() {
	address := e.nodeAddress()
	e.start("gregor --listen " + address)
	e.soon(func() { e.mustSucceed("gregor cluster wait -b " + address) })
	e.mustSucceed(strings.ReplaceAll(e.recipe("clients.md", "A node without security"), "localhost:9092", address))
}

func (e *exampleSite) startSecured() {
	threeHosts := func() string { return e.nodeAddress() + "," + e.nodeAddress() + "," + e.nodeAddress() }
	e.mustSucceed("gregor init prod --controllers " + threeHosts() + " --brokers " + threeHosts())
	for file := range strings.FieldsSeq(e.mustSucceed("ls prod/*/server.properties")) {
		e.start("gregor server " + file)
	}
	e.soon(func() {
		e.wants(e.mustSucceed("gregor cluster brokers --command-config prod/admin/client.properties"), `(?s)( active .*){3}`)
	})
	e.mustSucceed(e.recipe("clients.md", "A secured cluster"))
}

// nodeAddress returns a free address. The next ports are free too, because a node derives its other ports from the first.
func (e *exampleSite) nodeAddress() string {
	port, err := node.FreePortRange(5)
	e.check(err)
	return fmt.Sprint("127.0.0.1:", port)
}

// recipe returns the first block of commands below a heading of a page.
func (e *exampleSite) recipe(file, heading string) string {
	page, err := os.ReadFile(filepath.Join(e.root, "docs", "guide", file))
	e.check(err)
	return e.find(string(page), "(?s)^#+ "+heading+"\n.*?```sh\n(.*?)```")
}

func (e *exampleSite) shell(script string, args ...string) *exec.Cmd {
	cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = e.dir
	cmd.Env = append(os.Environ(), "PATH="+e.dir+":"+os.Getenv("PATH"), "GREGOR_PROFILE=")
	return cmd
}

func (e *exampleSite) mustSucceed(script string, args ...string) string {
	out, err := e.exec(e.shell(script, args...), "")
	e.check(err)
	return out
}

func (e *exampleSite) start(line string, args ...string) *exec.Cmd {
	cmd := e.shell("exec "+line+" >>servers.log 2>&1", args...)
	e.check(cmd.Start())
	e.servers = append(e.servers, cmd)
	return cmd
}

func (e *exampleSite) close() {
	output, _ := os.ReadFile(filepath.Join(e.dir, "servers.log")) // it is missing if no server has started
	e.log = append(e.log, "the servers' output:\n"+clip(string(output)))
	for _, server := range e.servers {
		_ = server.Process.Kill() // it may have exited
		_ = server.Wait()
	}
	e.check(os.RemoveAll(e.dir))
}
