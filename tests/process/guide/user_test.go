package guide

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	nobody = 65534
	// systemFolders are the folders of a host that an unprivileged user can change only with sudo.
	systemFolders = "etc mnt run usr var var/lib var/log"
)

// sudoScript replaces sudo. It makes the system folders of the current host writable for one command.
const sudoScript = `#!/bin/sh
[ -w etc ] && exec "$@"
trap 'chmod u-w ` + systemFolders + `' EXIT
chmod u+w ` + systemFolders + `
"$@"
`

// dropPrivileges lets the rest of a page run as an ordinary user. Root ignores permissions, so it changes to nobody.
func (s *site) dropPrivileges() {
	s.unprivileged = true
	s.must(os.RemoveAll(s.home(workstation))) // the next use creates the folder with the new permissions
	if os.Geteuid() != 0 {
		return
	}
	s.userID = nobody
	s.must(os.Chmod(filepath.Dir(s.dir), 0o711))
	s.giveToUser(s.dir)
	for _, name := range []string{"gregor", "curl"} { // these links may point into a folder that only root can enter
		link := filepath.Join(s.dir, "bin", name)
		if program, err := os.Readlink(link); err == nil {
			s.must(os.Remove(link))
			s.must(exec.Command("install", "-m", "755", program, link).Run())
		}
	}
}

// giveToUser makes the user of the page the owner of a file, or of a folder with its content.
func (s *site) giveToUser(path string) {
	if s.userID == os.Geteuid() {
		return
	}
	s.must(filepath.WalkDir(path, func(file string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(file, s.userID, s.userID)
	}))
}

func (s *site) setSystemFolders(home string, mode fs.FileMode) {
	for folder := range strings.FieldsSeq(systemFolders) {
		s.must(os.Chmod(filepath.Join(home, folder), mode))
	}
}

func TestUnprivilegedUserNeedsSudo(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	s := newSite(t)
	s.dropPrivileges()
	for _, st := range []step{
		{text: "mkdir /var/lib/gregor", exit: 1, output: "…Permission denied"},
		{text: `sudo install -d -o "$USER" /var/lib/gregor`},
		{text: "touch /var/lib/gregor/file"},
		{text: "touch /var/lib/file", exit: 1, output: "…Permission denied"},
	} {
		s.runUntilPassed(workstation, st)
	}
}
