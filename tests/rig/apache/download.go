package apache

import (
	"fmt"
	"os"
	"os/exec"
	"time"
)

// Maven returns a command of Maven. Without the option -U, Maven does not try again to download a file that it could
// not download.
func Maven(args ...string) *exec.Cmd {
	cmd := exec.Command("mvn", append([]string{"-q", "-B", "-U", "-Dstyle.color=never"}, args...)...)
	cmd.Env = append(os.Environ(), "MAVEN_OPTS=-XX:TieredStopAtLevel=1 "+os.Getenv("MAVEN_OPTS"))
	return cmd
}

// Download runs a command that downloads files. If the command fails, Download runs it again after a
// pause, because a registry may fail for a moment. The error contains the output of the last run, which
// names the address.
func Download(command func() *exec.Cmd) error {
	for _, pause := range []time.Duration{2 * time.Second, 8 * time.Second, 30 * time.Second} {
		if command().Run() == nil {
			return nil
		}
		time.Sleep(pause)
	}
	cmd := command()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w, also after three more tries\n%s", cmd.Args, err, out[max(0, len(out)-4000):])
	}
	return nil
}
