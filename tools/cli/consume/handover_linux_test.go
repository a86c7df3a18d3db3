package consume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/record"
)

// pipedPrinter returns a printer that awaits the reader of a pipe. It looks at a slow reader after `interval`.
func pipedPrinter(t *testing.T, mayExit bool, interval time.Duration) (*printer, *os.File) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		reader.Close()
		writer.Close()
	})
	p := new(flags).newPrinter(writer)
	p.out.AwaitReader(mayExit)
	p.out.handover.interval = interval
	return p, reader
}

func numberedRecords(count, lineBytes int) (records []*kgo.Record) {
	for i := range count {
		records = append(records, &kgo.Record{Offset: int64(i), Value: fmt.Appendf(nil, "%0*d", lineBytes-1, i)})
	}
	return records
}

// readLikeHead reads all that the pipe contains, until it has a number of lines.
func readLikeHead(reader io.Reader, lines int) {
	buffer := make([]byte, 8192)
	for lines > 0 {
		n, err := reader.Read(buffer)
		if err != nil {
			return
		}
		lines -= strings.Count(string(buffer[:n]), "\n")
	}
}

func TestOnlyTheLinesThatHeadShowsCountAsPrinted(t *testing.T) {
	for _, c := range []struct{ lineBytes, lines int }{{10, 0}, {10, 5}, {10, singleLines - 1}, {20_000, 3}, {100_000, 4}} {
		p, reader := pipedPrinter(t, false, time.Hour)
		go func() {
			readLikeHead(reader, c.lines)
			reader.Close()
		}()
		printed, err := p.printConsumed(t.Context(), numberedRecords(c.lines+20, c.lineBytes))
		if printed != c.lines || !errors.Is(err, errClosedPipe) {
			t.Errorf("%+v: %d records count as printed: %v", c, printed, err)
		}
	}
}

func TestLinesThatHeadMayHaveDiscardedAreRepeated(t *testing.T) {
	p, reader := pipedPrinter(t, false, time.Hour)
	go func() {
		readLikeHead(reader, singleLines+1)
		reader.Close()
	}()
	printed, err := p.printConsumed(t.Context(), numberedRecords(3*singleLines, 50))
	if printed > singleLines+1 || !errors.Is(err, errClosedPipe) {
		t.Errorf("%d records count as printed: %v", printed, err)
	}
}

func TestRecordsThatAFilterLeavesOutAreNoSingleLines(t *testing.T) {
	p, reader := pipedPrinter(t, false, time.Hour)
	p.selections = []selection{func(_ context.Context, r *record.Record) (bool, error) { return r.Offset%500 == 0, nil }}
	go func() {
		readLikeHead(reader, 5)
		reader.Close()
	}()
	if printed, _ := p.printConsumed(t.Context(), numberedRecords(5000, 10)); printed != 2500 {
		t.Errorf("the group would continue at offset %d, want the sixth match", printed)
	}
}

func TestASignalThatEndsTheReaderLeavesItsNextLineUnprinted(t *testing.T) {
	p, reader := pipedPrinter(t, false, time.Millisecond)
	p.out.handover.singlesTime = time.Hour // it is known to be slow
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	go readLikeHead(io.LimitReader(reader, 30), 3)
	p.out.WhileWaiting = func(printed int) bool {
		if printed == 3 {
			signal()
			reader.Close()
		}
		return true
	}
	if printed, err := p.printConsumed(ctx, numberedRecords(20, 10)); printed != 3 || err == nil {
		t.Errorf("%d records count as printed: %v", printed, err)
	}
}

func TestAReaderThatWaitsForTheExitGetsAllLines(t *testing.T) {
	for name, c := range map[string]struct {
		mayExit, goesOn bool
	}{
		"it never reads":         {true, true},
		"the caller cannot wait": {false, false},
	} {
		p, reader := pipedPrinter(t, c.mayExit, time.Millisecond)
		p.out.WhileWaiting = func(int) bool { return c.goesOn }
		for range 2 {
			if printed, err := p.printConsumed(t.Context(), numberedRecords(20, 10)); printed != 20 || err != nil {
				t.Errorf("%s: %d records count as printed: %v", name, printed, err)
			}
		}
		if _, err := io.ReadFull(reader, make([]byte, 400)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAReaderThatIsSlowForEachReadGetsManyLinesAtOnce(t *testing.T) {
	p, reader := pipedPrinter(t, false, 10*time.Millisecond)
	reads := make(chan int)
	go func() {
		count, buffer := 0, make([]byte, 1<<16)
		for left := 10 * 2 * singleLines; left > 0; count++ {
			time.Sleep(2 * time.Millisecond)
			n, _ := reader.Read(buffer)
			left -= n
		}
		reads <- count
	}()
	if _, err := p.printConsumed(t.Context(), numberedRecords(2*singleLines, 10)); err != nil {
		t.Fatal(err)
	}
	if count := <-reads; count > singleLines/2 {
		t.Errorf("the reader needed %d reads", count)
	}
}

func TestAnotherWriterOfThePipeEndsTheWaiting(t *testing.T) {
	p, _ := pipedPrinter(t, false, time.Millisecond)
	if _, err := io.WriteString(p.out.out, "another line\n"); err != nil {
		t.Fatal(err)
	}
	if printed, err := p.printConsumed(t.Context(), numberedRecords(20, 10)); printed != 20 || err != nil {
		t.Errorf("%d records count as printed: %v", printed, err)
	}
}

func TestAReaderThatHasBegunIsAwaitedWithoutALimit(t *testing.T) {
	p, reader := pipedPrinter(t, true, time.Millisecond)
	p.out.handover.hasRead.Store(true)
	looks := 0
	p.out.WhileWaiting = func(int) bool {
		if looks++; looks == 2*noticeIntervals {
			reader.Close()
		}
		return true
	}
	if printed, err := p.printConsumed(t.Context(), numberedRecords(20, 10)); printed != 0 || !errors.Is(err, errClosedPipe) {
		t.Errorf("%d records count as printed: %v", printed, err)
	}
}
