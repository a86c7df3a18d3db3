package chaos

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/tools/chaos/judge"
)

// ReceiptsVariable gives the application the path of the file of receipts.
const ReceiptsVariable = "GREGOR_RECEIPTS"

// longestReceipt exceeds the size of any sensible line.
const longestReceipt = 1000

// receiptFile is the file to which the application appends "TOPIC PARTITION OFFSET [GROUP]" for each finished record.
type receiptFile struct {
	reading  sync.Mutex // the relay reads before each commit, from several connections
	lastLine string
	size     int64 // of the lines that have been read
}

// readReceipts records the new lines, and returns the size of all complete lines.
func (r *Run) readReceipts() int64 {
	r.receipts.reading.Lock()
	defer r.receipts.reading.Unlock()
	if err := r.receipts.read(r.ReceiptsPath, r.traffic.addReceipt); err != nil {
		r.traffic.discardReceipts(err)
	}
	return r.receipts.size
}

func (f *receiptFile) read(path string, add func(line string, place int64) error) error {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) && f.size == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.Seek(f.size-int64(len(f.lastLine)), io.SeekStart); err != nil {
		return err
	}
	in := bufio.NewReader(file)
	if f.size > 0 {
		if line, _ := in.ReadString('\n'); line != f.lastLine {
			return errors.New("the file was overwritten; open it for appending")
		}
	}
	for {
		line, err := in.ReadString('\n')
		switch {
		case len(line) > longestReceipt:
			return errors.New("a line is too long; end each receipt with a newline")
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
		if err := add(line, f.size); err != nil {
			return err
		}
		f.lastLine, f.size = line, f.size+int64(len(line))
	}
}

func (t *traffic) addReceipt(line string, place int64) error {
	fields := strings.Fields(line)
	if len(fields) == 0 {
		return nil
	}
	fields = append(fields, "", "")
	partition, badPartition := strconv.ParseUint(fields[1], 10, 31)
	offset, badOffset := strconv.ParseUint(fields[2], 10, 62)
	if badPartition != nil || badOffset != nil {
		return fmt.Errorf(`a line is %.80q; write topic, partition and offset, such as "orders 2 17"`, line)
	}
	groupName := strings.TrimSpace(strings.Join(fields[3:], " "))
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case groupName != "" && t.groups[groupName] == nil:
		return fmt.Errorf("the line %.80q names no group of the application; write each receipt with one call", line)
	case !t.fetchedTopics[fields[0]]:
		return fmt.Errorf("the line %.80q names no topic that the application has read", line)
	}
	byGroup := t.topicLocked(fields[0]).receipts
	if byGroup[groupName] == nil {
		byGroup[groupName] = map[int32]judge.Receipts{}
	}
	receipts := byGroup[groupName][int32(partition)]
	receipts.Add(int64(offset), place)
	byGroup[groupName][int32(partition)] = receipts
	return nil
}

// discardReceipts makes the run inconclusive, because a receipt that cannot be read must not count as a missing one.
func (t *traffic) discardReceipts(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasBadReceipts = true
	t.unchecked = cmp.Or(t.unchecked, fmt.Errorf("$%s: %w", ReceiptsVariable, err))
}

// receiptsLocked returns a group's receipts by partition, or nil. Receipts without a group count only if no other
// group can have written them.
func (t *traffic) receiptsLocked(of *topic, groupName string) map[int32]judge.Receipts {
	if t.hasBadReceipts {
		return nil
	}
	if named := of.receipts[groupName]; named != nil {
		return named
	}
	for other := range of.readings {
		if other != groupName && of.receipts[other] == nil && t.groups[other].hasConsumed() {
			return nil
		}
	}
	return of.receipts[""]
}

func (t *traffic) judgeReceiptsLocked(name string, logs []*judge.Log) {
	read := t.topicLocked(name)
	read.forgetLastTransactions()
	for _, groupName := range slices.Sorted(maps.Keys(read.readings)) {
		g, receipts := t.groups[groupName], t.receiptsLocked(read, groupName)
		if g.hasConsumed() {
			t.hasReceipts[groupName] = t.hasReceipts[groupName] || receipts != nil
		}
		const question = "whether the group %s commits only processed records of %s: "
		switch {
		case !g.hasConsumed() || t.hasBadReceipts:
		case receipts == nil && read.receipts[""] != nil:
			t.report.Omit(question+"several groups read it, so add the group to each receipt", groupName, name)
		case receipts == nil:
			t.report.Omit(question+"it has no receipt; write receipts to $%s", groupName, name, ReceiptsVariable)
		case g.claimsJobs:
			t.report.Omit(question+"it accepts jobs in transactions", groupName, name)
		default:
			for i, log := range logs {
				if p := read.readings[groupName][int32(i)]; p != nil {
					commits := judge.Commits{Group: groupName, Topic: name, Partition: int32(i), IsQueue: g.IsQueue,
						All: p.commits, FirstStart: p.firstStart, LaterStart: p.laterStart}
					t.report.CheckReceipts(commits, receipts[int32(i)], log)
				}
			}
		}
	}
}

// forgetLastTransactions is for the end of the program, which may come between a transaction and its receipts.
func (t *topic) forgetLastTransactions() {
	for _, partitions := range t.readings {
		for _, p := range partitions {
			if last := len(p.commits) - 1; last >= 0 && p.commits[last].FileSize == judge.AnyTime {
				p.commits = p.commits[:last]
			}
		}
	}
}
