package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/apache"
)

// runner starts one JVM for each test class.
type runner struct {
	dir    string // folder of this package
	gregor string // path of the binary
}

func (r *runner) target(elem ...string) string {
	return filepath.Join(append([]string{r.dir, "target"}, elem...)...)
}

// build runs Maven to download Apache's jars and compile src. It does nothing if src and pom.xml have
// not changed since the last build.
func (r *runner) build() error {
	built := r.target("built")
	if mark, err := os.Stat(built); err == nil && !newer(filepath.Join(r.dir, "src"), mark.ModTime()) && !newer(filepath.Join(r.dir, "pom.xml"), mark.ModTime()) {
		return nil
	}
	err := apache.Download(func() *exec.Cmd {
		cmd := apache.Maven("compile")
		cmd.Dir = r.dir
		return cmd
	})
	if err != nil {
		return err
	}
	return os.WriteFile(built, nil, 0o644)
}

// newer returns true if a file at or below path was changed after the time t.
func newer(path string, t time.Time) bool {
	errNewer := errors.New("newer")
	return filepath.WalkDir(path, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := d.Info(); err != nil || info.ModTime().After(t) {
			return errNewer
		}
		return nil
	}) != nil
}

// java returns the command of conformance.Run. The first folder on the class path decides which
// servers the tests start: gregor or Apache Kafka.
func (r *runner) java(args ...string) *exec.Cmd {
	classpath := "target/classes:target/libs/*"
	if *against == "apache" {
		classpath = "target/libs/*:target/classes"
	}
	cmd := exec.Command("java", append([]string{
		"-Xmx700M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto",
		"-Dconformance.gregor=" + r.gregor,
		fmt.Sprintf("-Dconformance.limit=%d", int(limit.Seconds())),
		"-Dlog4j2.configurationFile=log4j2.xml",
		"-cp", classpath}, args...)...)
	cmd.Dir = r.dir
	return cmd
}

// classes returns the names of the classes that have tests with a cluster.
func (r *runner) classes() ([]string, error) {
	var jars []string
	for _, name := range []string{"kafka-tools", "kafka-clients-integration-tests"} {
		found, err := filepath.Glob(r.target("libs", name+"-[0-9]*-test.jar"))
		if err != nil || len(found) != 1 {
			return nil, fmt.Errorf("%d jars with the tests of %s in target/libs: remove tests/conformance/target", len(found), name)
		}
		jars = append(jars, found...)
	}
	out, err := r.java(append([]string{"conformance.Classes"}, jars...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("conformance.Classes: %w", err)
	}
	return strings.Fields(string(out)), nil
}

// givenUp is the exit code of a JVM that ended itself because a test did not end.
const givenUp = 75

// runClass runs the methods of a class that match the pattern. It writes to target/out: a log of the
// tests, a log of the JVM, and the server logs of failed tests.
func (r *runner) runClass(class, method string) results {
	short := shortName(class)
	out := r.target("out", *against, short)
	_ = os.RemoveAll(out + ".previous")
	_ = os.Rename(out, out+".previous") // a second attempt keeps the logs of the failure
	if err := os.MkdirAll(out, 0o755); err != nil {
		return results{crashed(short): failure}
	}
	tsv := filepath.Join(out, "results.tsv")
	code := givenUp
	for try := 0; code == givenUp && try < 6; try++ { // after a test that did not end, another JVM runs the remaining tests
		code = r.runJVM(out, class, method, tsv)
	}
	got, err := readResults(tsv)
	if err != nil || code != 0 {
		got[crashed(short)] = failure
	}
	return got
}

func (r *runner) runJVM(out, class, method, tsv string) (code int) {
	log, err := os.OpenFile(filepath.Join(out, "jvm.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return -1
	}
	defer log.Close()
	tmp, err := os.MkdirTemp("", "gregor-test-conformance-")
	if err != nil {
		return -1
	}
	defer os.RemoveAll(tmp)
	cmd := r.java("-Djava.io.tmpdir="+tmp, "-Dconformance.logs="+out, "conformance.Run", class, method, tsv)
	cmd.Stdout, cmd.Stderr = log, log
	_ = cmd.Run() // the next line returns the exit code
	return cmd.ProcessState.ExitCode()
}
