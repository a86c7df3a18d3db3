// Command upstream lists what another release of Apache Kafka changes compared with the release that
// gregor follows (apache.Followed): requests and their versions, error codes, the fields of messages and
// records, feature levels, and configuration keys. Each difference is something that gregor lacks.
//
//	go run ./tests/twin/upstream 4.5.0
//
// The command fetches both releases through Maven, below .cache. For each release it writes a text,
// and then prints the differences of the two texts.
package main

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

//go:embed Release.java
var releaseProgram []byte

func main() {
	if len(os.Args) != 2 || os.Args[1] == "" {
		fail(errors.New("name a release: go run ./tests/twin/upstream 4.5.0"))
	}
	root, err := node.Root()
	if err != nil {
		fail(err)
	}
	var files []string
	for _, release := range []string{apache.Followed, os.Args[1]} {
		file, err := describe(root, release)
		if err != nil {
			fail(fmt.Errorf("Apache Kafka %s: %w", release, err))
		}
		files = append(files, file)
	}
	fmt.Printf("From Apache Kafka %s, which gregor follows, to %s:\n", apache.Followed, os.Args[1])
	diff := exec.Command("git", append([]string{"--no-pager", "diff", "--no-index", "-U0"}, files...)...)
	diff.Stdout, diff.Stderr = os.Stdout, os.Stderr
	var ended *exec.ExitError
	if err := diff.Run(); err != nil && (!errors.As(err, &ended) || ended.ExitCode() != 1) { // 1: the files differ
		fail(err)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "upstream:", err)
	os.Exit(1)
}

// describe fetches a release, and returns the path of a text file that describes it.
func describe(root, release string) (string, error) {
	home, err := apache.FetchRelease(filepath.Join(root, ".cache"), release)
	if err != nil {
		return "", err
	}
	program := filepath.Join(string(home), "Release.java")
	if err := os.WriteFile(program, releaseProgram, 0o644); err != nil {
		return "", err
	}
	facts, err := output(exec.Command("java", "-cp", home.Classpath(), program))
	if err != nil {
		return "", err
	}
	definitions, err := extractDefinitions(home)
	if err != nil {
		return "", err
	}
	convert := exec.Command("go", append([]string{"run", "./protocol/msgspec/fromkafka"}, definitions...)...)
	convert.Dir = root
	messages, err := output(convert)
	if err != nil {
		return "", err
	}
	file := filepath.Join(string(home), release+".txt")
	return file, os.WriteFile(file, append(facts, messages...), 0o644)
}

func output(cmd *exec.Cmd) ([]byte, error) {
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", cmd.Args[0], err, errs.String())
	}
	return out, nil
}

// extractDefinitions copies the definitions of all messages and records from Kafka's jars to a folder,
// and returns their paths.
func extractDefinitions(home apache.Home) ([]string, error) {
	dir := filepath.Join(string(home), "definitions")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	jars, err := filepath.Glob(filepath.Join(home.Libs(), "kafka-*.jar"))
	if err != nil {
		return nil, err
	}
	var out []string
	for _, jar := range jars {
		z, err := zip.OpenReader(jar)
		if err != nil {
			return nil, err
		}
		for _, f := range z.File {
			if !strings.HasPrefix(f.Name, "common/") || !strings.HasSuffix(f.Name, ".json") || strings.HasPrefix(filepath.Base(jar), "kafka-streams") {
				continue // the clients of Kafka Streams exchange their messages among themselves
			}
			to := filepath.Join(dir, filepath.Base(f.Name))
			if err := extract(f, to); err != nil {
				return nil, errors.Join(err, z.Close())
			}
			out = append(out, to)
		}
		if err := z.Close(); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func extract(f *zip.File, to string) error {
	r, err := f.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return os.WriteFile(to, text, 0o644)
}
