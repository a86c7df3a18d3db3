package main

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/controller/audit"
)

func newAuditCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "audit", Short: "Verify an audit log", Args: command.NoArgs,
		Example: "  gregor audit verify /var/log/gregor/audit.log",
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(&cobra.Command{
		Use: "verify FILE...", Short: "Find lines that were changed, removed or inserted", Args: cobra.MinimumNArgs(1),
		Example: "  gregor audit verify /var/log/gregor/audit.log\n  gregor audit verify /var/log/gregor/audit.log*",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				args = slices.DeleteFunc(args, func(name string) bool { return strings.HasSuffix(strings.TrimSuffix(name, ".tmp"), sentSuffix) })
			}
			s, err := verifyAuditFiles(args)
			if err == nil {
				printAuditSpan(cmd.OutOrStdout(), s)
			}
			return err
		},
	})
	cmd.AddCommand(newVerifyTopicCommand())
	return cmd
}

func printAuditSpan(w io.Writer, s audit.Span) {
	fmt.Fprintf(w, "%d entries, the last has the hash %s\n", s.End.Sequence-s.Before.Sequence, s.End.Last)
	switch {
	case s == audit.Span{}:
	case s.Before == audit.Chain{}:
		fmt.Fprintf(w, "The chain begins with entry 1, written at %s\n", s.Time)
	default:
		fmt.Fprintf(w, "The chain begins with entry %d, written at %s. The earlier entries are not verified; the last of them must have the hash %s\n",
			s.Before.Sequence+1, s.Time, s.Before.Last)
	}
}

// verifyAuditFiles verifies files that together have one chain. They may be given in any order, and may
// overlap, as after logrotate's mode "copy".
func verifyAuditFiles(names []string) (all audit.Span, err error) {
	spans := map[string]audit.Span{}
	for _, name := range names {
		err := readAuditFile(name, func(in *bufio.Reader) (err error) {
			if spans[name], _, err = audit.VerifySpan(in); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
		if err != nil {
			return all, err
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(spans[a].Before.Sequence, spans[b].Before.Sequence) })
	newest := "" // the file that has all.End
	for _, name := range names {
		next := spans[name]
		if next == (audit.Span{}) {
			continue
		}
		// The hash of an entry covers all entries before it, so one common entry proves that two copies agree.
		switch {
		case next.Before.Sequence >= all.End.Sequence:
			if err := all.Join(next); err != nil {
				return all, fmt.Errorf("%s: %w, or the file before it is missing", name, err)
			}
			newest = name
		case next.End.Sequence <= all.End.Sequence:
			err = findEntry(newest, next.End, name)
		default:
			err = findEntry(name, all.End, newest)
			all.End, newest = next.End, name
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// findEntry returns an error unless a file has the entry with which the file `other` ends.
func findEntry(name string, entry audit.Chain, other string) error {
	return readAuditFile(name, func(in *bufio.Reader) error {
		var at audit.Chain
		for at.Sequence < entry.Sequence {
			line, err := audit.ReadLine(in)
			if err == nil {
				err = at.Follow(line)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		if at != entry {
			return fmt.Errorf("%s: %w: its entry %d differs from that in %s", name, audit.ErrBroken, entry.Sequence, other)
		}
		return nil
	})
}

// readAuditFile calls read with the lines of a file, which logrotate may have compressed.
func readAuditFile(name string, read func(*bufio.Reader) error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	var text io.Reader = f
	switch filepath.Ext(name) {
	case ".gz":
		if text, err = gzip.NewReader(f); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	case ".xz", ".zst", ".bz2", ".lz4", ".zip":
		return fmt.Errorf("%s: only gzip is supported: decompress the file first", name)
	}
	return read(audit.NewReader(text))
}
