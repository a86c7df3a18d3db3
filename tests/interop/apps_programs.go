package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/apache"
)

const appsFolder = "tests/interop/apps"

// buildGoApp builds a command of the module apps/go, and returns its path.
func (t *c) buildGoApp(name string) string {
	program := filepath.Join(t.cache, "interop-go", name)
	t.check(apache.Download(func() *exec.Cmd {
		return exec.Command("go", "build", "-C", filepath.Join(t.root, appsFolder, "go"), "-o", program, "./"+name)
	}))
	return program
}

func (r *appRun) fetchJars(project string) apache.Home {
	jars, err := apache.FetchJars(r.cache, project, []byte(r.read(filepath.Join(r.root, appsFolder, project, "pom.xml"))))
	r.check(err)
	return jars
}

// jvm returns a command line whose temporary files are removed with the cluster.
func (r *appRun) jvm(args ...string) []string {
	small := []string{"java", "-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir=" + r.dir}
	return append(small, args...)
}

// javaApp compiles a class, without warnings, and returns the command line that starts it.
func (r *appRun) javaApp(project, class string) []string {
	jars := r.fetchJars(project)
	classes := filepath.Join(string(jars), "classes")
	source := filepath.Join(r.root, appsFolder, project, class+".java")
	r.check(jars.Javac(source, classes, "-Xlint:all,-path", "-proc:none", "-Werror"))
	const logger = "-Dorg.slf4j.simpleLogger."
	return r.jvm(logger+"defaultLogLevel=warn", logger+"log.org.apache.flink.metrics=error",
		"-cp", classes+":"+jars.Classpath(), class)
}

func (r *appRun) giveLines(to io.Writer) {
	r.give = func(value string) error {
		_, err := fmt.Fprintln(to, value)
		return err
	}
}

// startReporting starts a program that writes each line of its standard input as a record.
func (r *appRun) startReporting(command []string) {
	r.reports = true
	r.giveLines(r.launch(command))
}

func goApp(name string, args ...string) func(*appRun) {
	return func(r *appRun) { r.startReporting(append([]string{r.buildGoApp(name)}, args...)) }
}

func kafkaJSApp(args ...string) func(*appRun) {
	return func(r *appRun) {
		r.atOnce = 1 // the program waits for each result
		r.startReporting(append(r.nodeCommandIn(appsFolder, "kafkajs_app.mjs"), args...))
	}
}

func (r *appRun) startSpring() { r.startReporting(r.javaApp("spring", "SpringApp")) }

func (r *appRun) startLibrdkafka() {
	r.startReporting(r.pythonCommandIn("tests/interop/python", "numbers_app.py"))
}

func (r *appRun) startFlink() {
	r.createTopic("app-input", appPartitions)
	r.launch(r.javaApp("flink", "FlinkApp"))
	producer := r.kgo(kgo.DefaultProduceTopic("app-input"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	context.AfterFunc(r.ctx, producer.Close)
	r.give = func(value string) error { return producer.ProduceSync(r.ctx, kgo.StringRecord(value)).FirstErr() }
}

// connectWorker contains the properties without a default. The last one avoids a long scan of all jars.
const connectWorker = `
group.id=app-connect
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
offset.storage.topic=app-offsets
config.storage.topic=app-configs
status.storage.topic=app-status
plugin.discovery=service_load
`

// startConnect starts a distributed worker, with Kafka's connector that follows a file.
func (r *appRun) startConnect() {
	input, err := os.Create(r.appFile("input.txt"))
	r.check(err)
	context.AfterFunc(r.ctx, func() { input.Close() })
	r.giveLines(input)

	rest := fmt.Sprint("http://127.0.0.1:", r.freePorts(1)[0])
	login := r.read(r.appFile("client.properties"))
	producerLogin := regexp.MustCompile(`(?m)^(security|sasl|ssl)\.`).ReplaceAllString(login, "producer.$0")
	properties := login + producerLogin + connectWorker + "listeners=" + rest
	r.check(os.WriteFile(r.appFile("worker.properties"), []byte(properties), 0o600))
	r.launch(r.jvm("-Dlog4j2.configurationFile="+filepath.Join(string(r.home), "config", "tools-log4j2.xml"),
		"-cp", r.home.Classpath()+":"+r.fetchJars("connect").Classpath(),
		"org.apache.kafka.connect.cli.ConnectDistributed", "worker.properties"))
	r.put(rest+"/connectors/numbers/config",
		`{"connector.class": "FileStreamSource", "file": "input.txt", "topic": "`+appTopic+`"}`)
}
