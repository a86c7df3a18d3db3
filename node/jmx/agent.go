package jmx

import (
	"archive/zip"
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// Agent is the option -javaagent:JAR=[HOST:]PORT:FILE.
type Agent struct {
	Jar, File string
	Host      string // "" for all addresses
	Port      int
}

// Address returns the address on which the agent listens.
func (a Agent) Address() string { return net.JoinHostPort(a.Host, strconv.Itoa(a.Port)) }

var (
	agentArguments = lazyregexp.New(`^(?:([\w.-]+|\[.+\]):)?(\d{1,5}):(.+)$`)
	exporterJar    = lazyregexp.New(`(?i)prometheus|jmx.?exporter`)
	yamlFile       = lazyregexp.New(`(?i)\.ya?ml$`)
)

// FindAgents returns the JMX exporters that Apache Kafka would load in an environment. The warnings are about the other
// ways to read beans, which do not work. They leave out the arguments of an agent, because these may be passwords.
func FindAgents(env configs.Environment) (agents []Agent, warnings []string) {
	const fix = "load Prometheus' JMX exporter with -javaagent, or set gregor.http.listener and scrape /metrics"
	seen, hasRemotePort := map[string]bool{}, false
	for _, option := range env.JavaOptions() {
		hasRemotePort = hasRemotePort || strings.HasPrefix(option, "-Dcom.sun.management.jmxremote.port=")
		text, isAgent := strings.CutPrefix(option, "-javaagent:")
		if !isAgent || seen[text] {
			continue
		}
		seen[text] = true
		jar, arguments, _ := strings.Cut(text, "=")
		found, isExporter := agentArguments.FindStringSubmatch(arguments), exporterJar.MatchString(jar)
		switch {
		case found != nil && (isExporter || yamlFile.MatchString(found[3])):
			port, _ := strconv.Atoi(found[2])
			agents = append(agents, Agent{Jar: jar, File: found[3], Host: strings.Trim(found[1], "[]"), Port: port})
		case isExporter:
			warnings = append(warnings, fmt.Sprintf("-javaagent:%s names no port and rule file, so no port is opened: "+
				"write =PORT:FILE or =HOST:PORT:FILE after the jar", jar))
		default:
			warnings = append(warnings, fmt.Sprintf("-javaagent:%s is not loaded, because there is no JVM: "+
				"if it collects metrics, %s", jar, fix))
		}
	}
	if hasRemotePort || cmp.Or(env.Get("JMX_PORT"), env.Get("KAFKA_JMX_PORT")) != "" {
		warnings = append(warnings, "JMX_PORT or jmxremote.port is set, but that port stays closed, "+
			"because gregor has no RMI: "+fix)
	}
	return agents, warnings
}

// naming is the way in which a version of the exporter treats the endings of names.
type naming int

const (
	// reservedEndings: since 1.0, only counters end in _total, and series with equal labels get the label _objectname.
	reservedEndings naming = iota
	// counterEndings: since 0.15, a name is as the rule writes it, but a counter without _total has no type.
	counterEndings
	// freeEndings: the name and the type are as the rule writes them.
	freeEndings
)

var versionNumber = lazyregexp.New(`(\d+)\.(\d+)`)

// naming returns that of the version in the jar's name or manifest. Without either, it is that of the newest version.
func (a Agent) naming() naming {
	found := versionNumber.FindStringSubmatch(filepath.Base(a.Jar))
	if found == nil {
		found = versionNumber.FindStringSubmatch(versionInManifest(a.Jar))
	}
	if found == nil || found[1] != "0" {
		return reservedEndings
	}
	if minor, _ := strconv.Atoi(found[2]); minor >= 15 {
		return counterEndings
	}
	return freeEndings
}

// versionInManifest returns "" if the jar cannot be read.
func versionInManifest(jar string) string {
	if info, err := os.Stat(jar); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	archive, err := zip.OpenReader(jar)
	if err != nil {
		return ""
	}
	defer archive.Close()
	manifest, err := archive.Open("META-INF/MANIFEST.MF")
	if err != nil {
		return ""
	}
	defer manifest.Close()
	text, _ := io.ReadAll(io.LimitReader(manifest, 64<<10))
	_, rest, _ := strings.Cut(string(text), "Implementation-Version:")
	version, _, _ := strings.Cut(rest, "\n")
	return version
}
