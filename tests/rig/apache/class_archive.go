package apache

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

const classArchive = "classes.jsa"

// ArchiveClasses stores the classes that a server loads in an archive for Java's class data sharing, unless the archive
// exists. Tools and Light servers then need less CPU time to start. It pays for a program that starts dozens of them.
func (h Home) ArchiveClasses() error {
	archive := filepath.Join(string(h), classArchive)
	if _, err := os.Stat(archive); err == nil {
		return nil
	}
	list, unfinished := fmt.Sprintf("classes-%d.txt", os.Getpid()), fmt.Sprint(archive, ".", os.Getpid())
	defer os.Remove(filepath.Join(string(h), list))
	listing := h.Light()
	listing.Server = func(config string, overrides ...string) *exec.Cmd {
		cmd := h.Light().Server(config, overrides...)
		cmd.Dir, cmd.Env = string(h), append(cmd.Env, "KAFKA_OPTS=-XX:DumpLoadedClassList="+list)
		return cmd
	}
	server, err := node.Run(listing, nil)
	if err != nil {
		return err
	}
	defer server.Close()
	if _, err := server.Term(listing.Ready); err != nil {
		return err
	}
	dump := exec.Command("java", "-Xshare:dump", "-XX:+UseSerialGC", "-XX:SharedClassListFile="+list, "-XX:SharedArchiveFile="+unfinished, "-cp", h.Classpath())
	dump.Dir = string(h)
	if out, err := dump.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", dump.Args, err, out)
	}
	return os.Rename(unfinished, archive)
}
