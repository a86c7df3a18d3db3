package windows

import (
	"net"
	"net/url"
	"path/filepath"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestDevelopmentNode(t *testing.T) {
	w := newWorkstation(t)
	p := w.start("")
	w.writeGreeting()
	w.readGreeting()
	w.stop(p)
	w.awaitFiles(1, `gregor-data\.kafka_cleanshutdown`)
	w.run(`check .\gregor-data`, "")
	w.run(`dump --records .\gregor-data\greetings-0\00000000000000000000.log`, "hello")
	w.run(`dump --records .\gregor-data\__cluster_metadata-0\`, "TopicRecord")
	w.run(`dump --records .\gregor-data\greetings-?\*.log`, "hello")
	w.write(`copy [1]\leader-epoch-checkpoint`, "0\n1\n7 0\n")
	w.run("dump", "epoch.*7", `copy [1]\*`)
	w.run(`dump .\gregor-data\greetings-0\leader-epoch-checkpoint`, "epoch")
	w.start("")
	w.readGreeting()
}

func TestThreeNodes(t *testing.T) {
	const flags = "--nodes 3 --data three-nodes"
	w := newWorkstation(t)
	p := w.start(flags)
	w.writeGreeting()
	w.stop(p)
	w.awaitFiles(3, `three-nodes\node-*\log-1\.kafka_cleanshutdown`)
	w.start(flags).Kill()
	w.start(flags)
	w.await("consume greetings", "^hello\n$")
}

// The folder's name has \n and a letter outside ASCII, which a properties file must escape.
func TestInit(t *testing.T) {
	w := newWorkstation(t)
	w.run(`init .\prod --nodes `+w.address("localhost"), "gregor server", "--data", w.path("topics"))
	files, err := filepath.Glob(w.path(`prod\*\server.properties`))
	rig.Must(t, err)
	p := w.launch("server", files...)
	p.AwaitOutput("Kafka Server started")
	const asAdmin = ` --command-config prod\admin\client.properties`
	w.run("topic create orders --partitions 1"+asAdmin, "created")
	w.produce("orders"+asAdmin, "first\n")
	w.awaitFiles(1, `topics\orders-0`)
	w.run(`init .\prod --renew`, "node.pem")
	w.run("init --nodes "+w.address("localhost"), `--command-config "my trial/`, "my trial")
	w.stop(p)
}

func TestBackupAndRestore(t *testing.T) {
	w := newWorkstation(t)
	w.start("")
	w.writeGreeting()
	asURL := url.URL{Scheme: "file", Path: "/" + filepath.ToSlash(w.path(`backups\kafka`))}
	w.run(`backup --execute --to .\backups\kafka`, "saved")
	w.produce("greetings", "again\n")
	w.run("backup --execute --to", "saved", w.path(`backups\kafka`))
	w.run("backup verify --from", "whole", asURL.String())
	w.run(`restore greetings --as copy --execute --from backups\kafka\`, "restored")
	w.run("consume copy", "^hello\nagain\n$")
}

func TestPlaceholdersWithADrive(t *testing.T) {
	w := newWorkstation(t)
	w.start("")
	w.write(`gregor\secrets`, "address="+w.address("localhost"))
	folder := t.TempDir() // its name needs no escapes
	(&workstation{T: t, dir: folder}).write("secrets", "address="+w.address("localhost"))
	for _, file := range []string{"secrets", filepath.ToSlash(folder) + "/secrets"} {
		w.write(`gregor\local.properties`, "bootstrap.servers=${file:"+file+":address}\nconfig.providers=file\n"+
			"config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n"+
			"config.providers.file.param.allowed.paths="+filepath.ToSlash(filepath.Dir(folder)))
		w.run("cluster brokers", w.address("localhost"))
	}
}

func TestRefusedConnection(t *testing.T) {
	w := newWorkstation(t)
	rig.Must(t, w.try(1, "nothing listens on port", "topic list"))
}

// Windows allows each of these binds but the first.
func TestTakenPort(t *testing.T) {
	w := newWorkstation(t)
	for _, c := range []struct{ other, own string }{
		{"127.0.0.1", "127.0.0.1"}, {"0.0.0.0", "localhost"}, {"127.0.0.1", "0.0.0.0"},
	} {
		other, err := net.Listen("tcp4", w.address(c.other))
		rig.Must(t, err)
		lines := []string{"--override advertised.listeners=PLAINTEXT://" + w.address("localhost")}
		if c.own != "0.0.0.0" {
			lines = append(lines, "--nodes 3 --data three-nodes", "chaos --for 1s")
		}
		for _, line := range lines {
			rig.Must(t, w.try(1, "the port is in use|uses the port", line, "--listen", w.address(c.own)))
		}
		rig.Must(t, other.Close())
	}
}
