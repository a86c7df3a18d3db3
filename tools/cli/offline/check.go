// Package offline has the commands that read or write the files of a node: format, dump, check, audit verify and quorum
// recover. They need the server's own readers and writers, which the clients of a cluster must not import.
package offline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/node/toonew"
	"github.com/gregorbroker/gregor/storage/check"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// ErrDamaged means that the check has found damage that the node does not repair when it starts. The
// damage has already been printed.
var ErrDamaged = errors.New("the directory is damaged")

// CheckCommand returns gregor check.
func CheckCommand() *cobra.Command {
	var s storeCheck
	cmd := &cobra.Command{
		Use:   "check DIR... | --store URL|FILE",
		Short: "Check log directories or remote storage for corruption",
		Long: `Verifies the log directories of one node (log.dirs), Kafka's or gregor's: every
batch, index, snapshot and checkpoint, and what they say of each other. Nothing is
written. A directory that a server uses is refused. Run it as the user that owns the
directories. Each finding names the file, the position and the problem.

After a power cut, it sees the logs as the next start will: with the records of the
journal. Remove nothing then, and start the node.

With --store it compares the objects of tiered storage with the metadata of a
running cluster. These are its findings; the last two leave the exit code at 0.
  missing, damaged
          Consumers stop at this segment. Recover it from the bucket's versions, or
          delete the records up to there with kafka-delete-records.sh. If a key pair
          does not decrypt it, first check again with the original key files.
  gap     No tier has these offsets. Consumers stop there, or with read_committed at
          a transaction that is open there. If orphans contain the offsets, run
          gregor restore for the topic. Otherwise move the consumers past the gap,
          or delete the records up to its end.
  hidden  The log uses the offsets of these objects for other records. Move the
          objects to another store, and restore them in another cluster.
  orphan  The metadata does not know the object. Brokers remove the remains of
          failed copies after gregor.remote.storage.orphan.age.ms, but keep every
          object that may be the only copy.
  kept    The topic is deleted. If its objects stay, restore the topic in another
          cluster, or remove them.

Exit codes: 0 nothing is wrong, except for orphans, stray directories and what the next
start repairs by itself; 1 something is damaged or missing; 2 something could not
be checked, or the feature levels are too new for this gregor.`,
		Example: `  gregor check /var/lib/kafka/data
  gregor check /disk1/kafka /disk2/kafka -o json | jq 'select(.repairable == false)'
  gregor check --store s3://bucket/prefix --deep -b broker:9092`,
		RunE: func(cmd *cobra.Command, args []string) error {
			asJSON, err := command.WantsJSON(s.Output)
			if err != nil {
				return err
			}
			switch {
			case s.store != "" && len(args) == 0:
				return s.run(cmd)
			case len(args) == 0:
				return human.Usage("name a directory or a store: gregor check DIR..., or gregor check --store URL")
			case s.store != "" || s.deep || s.topics != nil || s.Brokers != nil:
				return human.Usage("name either directories, or --store with its flags")
			}
			return runCheck(args, asJSON, cmd.OutOrStdout(), os.Stderr)
		},
	}
	s.register(cmd)
	cmd.Flag("output").Usage = "text or json: one object a finding, the last one with what was read"
	return cmd
}

// UncheckedError means that the folders could not be checked. The exit code is 2.
type UncheckedError struct{ error }

// Unwrap returns the cause.
func (e UncheckedError) Unwrap() error { return e.error }

func runCheck(dirs []string, asJSON bool, out io.Writer, terminal *os.File) error {
	r := &checkReport{out: out, stderr: terminal, json: asJSON}
	o := check.Options{}
	if bar := command.NewProgress(terminal, "reading", progressbar.OptionShowBytes(true)); bar != nil {
		bar.SetTotal(segmentBytes(dirs))
		r.hide, o.Progress = bar.End, bar.Add
	}
	total, err := check.Dirs(vfs.OS, dirs, o, r.finding)
	r.bar()
	if err != nil {
		return UncheckedError{err}
	}
	for _, dir := range dirs {
		if err := r.checkRelease(dir); err != nil {
			return UncheckedError{err}
		}
	}
	if err := r.end(total); err != nil {
		return UncheckedError{err}
	}
	if r.damaged > 0 {
		return ErrDamaged
	}
	return nil
}

// checkRelease returns an error if the metadata in a folder is too new. Then the other files may have newer formats too.
func (r *checkReport) checkRelease(dir string) error {
	switch found, err := toonew.Find(vfs.OS, dir, false); {
	case err != nil && r.damaged == 0:
		r.warn(fmt.Sprintf("%s: the feature levels were not checked: %v", dir, err))
	case found == nil:
	case found.Committed:
		return fmt.Errorf("%s: %w", dir, found.Err)
	default:
		r.warn(fmt.Sprintf("%s: %s", dir, found))
	}
	return nil
}

func (r *checkReport) warn(text string) {
	r.warned = true
	fmt.Fprintln(r.stderr, "Warning:", human.Text(text))
}

// segmentBytes returns the size of all segments, for the progress bar.
func segmentBytes(dirs []string) (total int64) {
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(p, segment.LogSuffix) {
				return nil //nolint:nilerr // the check reports what cannot be read
			}
			if info, err := d.Info(); err == nil {
				total += info.Size()
			}
			return nil
		})
	}
	return total
}

// checkReport prints each finding at once.
type checkReport struct {
	out, stderr       io.Writer
	warned            bool
	json              bool
	hide              func() // removes the progress bar from the terminal
	damaged, repaired int
	setAside          int
	err               error
}

func (r *checkReport) bar() {
	if r.hide != nil {
		r.hide()
	}
}

func (r *checkReport) finding(f check.Finding) {
	switch {
	case f.SetAside:
		r.setAside++
	case f.Repairable:
		r.repaired++
	default:
		r.damaged++
	}
	r.bar()
	if !r.json {
		r.print(f.String())
		return
	}
	line := struct {
		File       string `json:"file"`
		Position   *int64 `json:"position,omitempty"`
		Problem    string `json:"problem"`
		Repairable bool   `json:"repairable"`
		SetAside   bool   `json:"setAside,omitempty"`
	}{File: f.Path, Problem: f.Problem, Repairable: f.Repairable, SetAside: f.SetAside}
	if f.Pos >= 0 {
		line.Position = &f.Pos
	}
	r.encode(line)
}

func (r *checkReport) encode(v any) {
	b, err := json.Marshal(v)
	r.err = errors.Join(r.err, err)
	r.print(string(b))
}

func (r *checkReport) print(line string) {
	if _, err := fmt.Fprintln(r.out, line); err != nil && r.err == nil {
		r.err = err
	}
}

// end prints the totals, such as the number of damaged places.
func (r *checkReport) end(t check.Totals) error {
	if r.json {
		r.encode(map[string]any{"partitions": t.Partitions, "segments": t.Segments, "batches": t.Batches, "records": t.Records, "bytes": t.Bytes,
			"damaged": r.damaged, "repairable": r.repaired})
		return r.err
	}
	read := fmt.Sprintf("%d partitions, %d segments, %d batches, %d records, %d bytes read", t.Partitions, t.Segments, t.Batches, t.Records, t.Bytes)
	if r.setAside > 0 {
		read = "stray directories have data that was set aside; " + read
	}
	switch {
	case r.damaged > 0:
		r.print(fmt.Sprintf("%s, %d more are repaired by the next start; %s", human.Count(r.damaged, "place is damaged", "places are damaged"), r.repaired, read))
	case r.repaired > 0:
		r.print(fmt.Sprintf("nothing is damaged, %d places are repaired by the next start; %s", r.repaired, read))
	case r.setAside > 0 || r.warned:
		r.print("nothing is damaged; " + read)
	default:
		r.print("nothing is wrong; " + read)
	}
	return r.err
}
