package clients

import (
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/gregorbroker/gregor/tests/rig/apache"
)

//go:embed java python node serializers
var programs embed.FS

// Client is an installed client program. The program produces records, consumes a part of them, and
// resumes after the committed offset. The function Command returns the command that starts the
// program.
type Client struct {
	Name    string
	Command func(addr string, count int, codecs []string) *exec.Cmd
}

func program(prog string, fixed ...string) func(string, int, []string) *exec.Cmd {
	return func(addr string, count int, codecs []string) *exec.Cmd {
		args := append(append([]string{}, fixed...), addr, fmt.Sprint(count))
		return exec.Command(prog, append(args, codecs...)...)
	}
}

// Java compiles the Java client's program against Apache Kafka's jars.
func Java(cache string, h apache.Home) ([]Client, error) {
	if _, err := exec.LookPath("javac"); err != nil {
		return nil, Missing{"javac", "the Java client is skipped"}
	}
	dir, err := unpack(cache, "java")
	if err != nil {
		return nil, err
	}
	if err := h.Javac(filepath.Join(dir, "RoundTrip.java"), dir); err != nil {
		return nil, err
	}
	return []Client{{"java", program("java", "-Xmx512M", "-Dlog4j2.configurationFile="+filepath.Join(string(h), "config", "tools-log4j2.xml"), "-cp", dir+":"+h.Classpath(), "RoundTrip")}}, nil
}

// Python installs confluent-kafka (librdkafka) and aiokafka into a virtual environment.
func Python(cache string) ([]Client, error) {
	py, err := PythonInterpreter(cache)
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(cache, "clients", "python")
	return []Client{
		{"confluent-python", program(py, filepath.Join(dir, "confluent_roundtrip.py"))},
		{"aiokafka", program(py, filepath.Join(dir, "aiokafka_roundtrip.py"))},
	}, nil
}

// PythonInterpreter returns the interpreter of a virtual environment that has confluent-kafka and
// aiokafka. If the environment does not exist yet, PythonInterpreter creates it.
func PythonInterpreter(cache string) (string, error) {
	return installPython(cache, "python")
}

func installPython(cache, folder string) (string, error) {
	if _, err := exec.LookPath("python3"); err != nil {
		return "", Missing{"python3", "confluent-kafka and aiokafka are skipped"}
	}
	dir, err := unpack(cache, folder)
	if err != nil {
		return "", err
	}
	venv := filepath.Join(dir, "venv")
	py := filepath.Join(venv, "bin", "python")
	return py, once(dir, "requirements.txt", func() error {
		if err := run(dir, nil, "python3", "-m", "venv", "--clear", venv); err != nil {
			return Missing{"python3-venv", "confluent-kafka and aiokafka are skipped: " + err.Error()}
		}
		return download(dir, nil, py, "-m", "pip", "install", "-r", "requirements.txt")
	})
}

// Node installs a client for Node.js: "kafkajs" or "confluent-javascript". The second one downloads a
// prebuilt library from a release page. If this page cannot be reached, Node compiles the library,
// which takes minutes.
func Node(cache, name string) ([]Client, error) {
	dir, err := NodeModules(cache)
	if err == nil && name == "confluent-javascript" {
		err = buildNative(dir)
	}
	if err != nil {
		return nil, err
	}
	return []Client{{name, program("node", filepath.Join(dir, "roundtrip.js"), name)}}, nil
}

// NodeModules installs the packages of the programs for Node.js, without compiled libraries, and
// returns their folder.
func NodeModules(cache string) (string, error) {
	return installNode(cache, "node")
}

func installNode(cache, folder string) (string, error) {
	for _, t := range []string{"node", "npm"} {
		if _, err := exec.LookPath(t); err != nil {
			return "", Missing{t, "kafkajs and @confluentinc/kafka-javascript are skipped"}
		}
	}
	dir, err := unpack(cache, folder)
	if err != nil {
		return "", err
	}
	return dir, once(dir, "package-lock.json", func() error {
		return download(dir, nil, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error")
	})
}

// Serializers installs Confluent's serializers for Python and JavaScript, and returns the command of each one's program.
// They have their own folder, because they need far more packages than the other clients.
func Serializers(cache string) (python, javascript []string, _ error) {
	py, err := installPython(cache, "serializers")
	if err != nil {
		return nil, nil, err
	}
	dir, err := installNode(cache, "serializers")
	return []string{py, filepath.Join(dir, "serializers.py")}, []string{"node", filepath.Join(dir, "serializers.mjs")}, err
}

// nativePackages are the Debian packages that are needed to compile librdkafka.
var nativePackages = []string{"g++", "make", "libcurl4-openssl-dev", "libssl-dev", "libzstd-dev", "zlib1g-dev"}

func buildNative(dir string) error {
	lib := filepath.Join(dir, "node_modules", "@confluentinc", "kafka-javascript", "build", "Release", "confluent-kafka-javascript.node")
	if _, err := os.Stat(lib); err == nil {
		return nil
	}
	if err := AptInstall(nativePackages...); err != nil {
		return Missing{"g++, make or a -dev package", "@confluentinc/kafka-javascript is skipped: " + err.Error()}
	}
	// With the setting CKJS_LINKING=dynamic, the build uses the shared libraries of the system. Without
	// this setting, npm downloads and compiles four more source trees.
	rebuild := []string{"npm", "rebuild", "@confluentinc/kafka-javascript", "--loglevel=error"}
	if err := run(dir, []string{"CKJS_LINKING=dynamic", "MAKEFLAGS=-j2"}, rebuild...); err == nil {
		return nil
	}
	return download(dir, []string{"CKJS_LINKING=dynamic", "MAKEFLAGS=-j1"}, rebuild...) // with parallel jobs, make sometimes compiles a file before a generated header exists
}

// AptInstall installs the Debian packages that are missing. Only root can install packages.
func AptInstall(pkgs ...string) error {
	if exec.Command("dpkg", append([]string{"-s"}, pkgs...)...).Run() == nil {
		return nil
	}
	if _, err := exec.LookPath("apt-get"); err != nil {
		return errors.New("not a Debian system, and nothing else is known here to install packages")
	}
	if os.Geteuid() != 0 {
		return fmt.Errorf("not root, so `apt-get install %v` was not tried", pkgs)
	}
	noQuestions := []string{"DEBIAN_FRONTEND=noninteractive"}
	install := append([]string{"apt-get", "install", "-y", "-q", "--no-install-recommends", "-o", "DPkg::Lock::Timeout=300"}, pkgs...)
	if run("", noQuestions, install...) == nil {
		return nil
	}
	return download("", noQuestions, append([]string{"sh", "-c", `apt-get update -q; exec "$@"`, "sh"}, install...)...)
}

// unpack writes the programs of one language to a folder in the cache, and returns this folder.
func unpack(cache, lang string) (string, error) {
	dir := filepath.Join(cache, "clients", lang)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	es, err := programs.ReadDir(lang)
	if err != nil {
		return "", err
	}
	for _, e := range es {
		if e.IsDir() {
			continue
		}
		b, err := programs.ReadFile(lang + "/" + e.Name())
		if err != nil {
			return "", err
		}
		if err := os.WriteFile(filepath.Join(dir, e.Name()), b, 0o644); err != nil {
			return "", err
		}
	}
	return dir, nil
}

// once calls the function `install`, unless an earlier installation has succeeded with the same lock
// file.
func once(dir, lock string, install func() error) error {
	want, err := os.ReadFile(filepath.Join(dir, lock))
	if err != nil {
		return err
	}
	mark := filepath.Join(dir, ".installed-"+lock)
	if have, err := os.ReadFile(mark); err == nil && string(have) == string(want) {
		return nil
	}
	if err := install(); err != nil {
		return err
	}
	return os.WriteFile(mark, want, 0o644)
}

func command(dir string, env []string, args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	return cmd
}

func run(dir string, env []string, args ...string) error {
	if out, err := command(dir, env, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", args, err, lastBytes(out, 4000))
	}
	return nil
}

// download does the same as run, but tries again after an error.
func download(dir string, env []string, args ...string) error {
	return apache.Download(func() *exec.Cmd { return command(dir, env, args...) })
}

func lastBytes(b []byte, n int) []byte {
	return b[max(0, len(b)-n):]
}
