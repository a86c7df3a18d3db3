package scripts

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/gregorbroker/gregor/tools/human"
)

// output is the standard output of a script. It keeps the first write error, so that a full disk fails the script.
type output struct {
	io.Writer
	err error
}

func (o *output) Write(b []byte) (n int, _ error) {
	if o.err == nil {
		n, o.err = o.Writer.Write(b)
	}
	return n, o.err
}

// untilDone is a writer that fails after its context has ended.
type untilDone struct {
	ctx context.Context
	io.Writer
}

func (u untilDone) Write(b []byte) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	return u.Writer.Write(b)
}

// text escapes a text from the cluster if the output is a terminal. A program that reads the output gets the same
// bytes as from Kafka's script, and can pass a name to the next call.
func (c *call) text(s string) string {
	if c.terminal {
		return human.Text(s)
	}
	return s
}

// printf prints to the standard output. Arguments of type string are passed through c.text.
func (c *call) printf(format string, args ...any) {
	fmt.Fprintf(c.out, format, escaped(args, c.text)...)
}

// warnf prints to the standard error. Arguments of type string are escaped.
func (c *call) warnf(format string, args ...any) {
	fmt.Fprintf(c.err, format, escaped(args, human.Text)...)
}

// failf is like printf, for an error after which the script goes on. The script ends with exit code 1.
func (c *call) failf(format string, args ...any) {
	c.failed = true
	c.printf(format, args...)
}

func escaped(args []any, escape func(string) string) []any {
	out := make([]any, len(args))
	for i, a := range args {
		if s, ok := a.(string); ok {
			a = escape(s)
		}
		out[i] = a
	}
	return out
}

// printError prints each line of an error to the standard error.
func (c *call) printError(err error) {
	for line := range strings.SplitSeq(err.Error(), "\n") {
		c.warnf("%s\n", line)
	}
}

// table prints rows like Kafka's prettyPrintTable: each cell is padded, and a tab follows it.
func (c *call) table(rows [][]string) {
	width := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			width[i] = max(width[i], len(c.text(cell)))
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			fmt.Fprintf(&line, "%-*s\t", width[i], c.text(cell))
		}
		fmt.Fprintln(c.out, line.String())
	}
}

// columns prints rows like Kafka's scripts for groups: a line break comes before each row. The argument `widths` has
// the widths of all columns except the last. A column with a width of at least 15 grows with its cells.
func (c *call) columns(widths []int, rows [][]string) {
	width := append([]int(nil), widths...)
	for _, row := range rows {
		for i := range width {
			if widths[i] >= 15 {
				width[i] = max(width[i], len(c.text(row[i])))
			}
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, w := range width {
			fmt.Fprintf(&line, "%-*s ", w, c.text(row[i]))
		}
		fmt.Fprint(c.out, "\n", line.String(), c.text(row[len(width)]))
	}
	fmt.Fprintln(c.out)
}

// cells converts values to the cells of a row.
func cells(values ...any) []string {
	out := make([]string, len(values))
	for i, v := range values {
		out[i] = fmt.Sprint(v)
	}
	return out
}

// printLines prints one name per line, or an empty line if there are none.
func (c *call) printLines(names []string) {
	var lines []string
	for _, name := range names {
		lines = append(lines, c.text(name))
	}
	fmt.Fprintln(c.out, strings.Join(lines, "\n"))
}
