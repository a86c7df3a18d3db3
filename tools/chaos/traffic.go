package chaos

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/chaos/judge"
	"github.com/gregorbroker/gregor/tools/human"
)

// traffic records what the application sends and receives. Its methods are safe for concurrent use.
type traffic struct {
	began time.Time
	seed  maphash.Seed
	plan  plan

	mu           sync.Mutex
	report       judge.Report
	unchecked    error
	clients      map[string]*client
	topicNames   map[[16]byte]string
	topics       map[string]*topic
	transactions map[string]*transaction // by transactional id
	fetchedAgain map[string]int64        // records, by group
	groups       map[string]*group
	disconnects  map[int]judge.Seconds // by the number of the connection

	fetchedTopics  map[string]bool // also deleted ones
	firstFedFetch  judge.Seconds
	hasBadReceipts bool
	hasReceipts    map[string]bool // by each group that has consumed a judged topic
	// lastSevere is the number of the last severe fault, and lastExcuse that of the last fault that excused an exit.
	lastSevere, lastExcuse int
	lastRestart            judge.Seconds
	// startTime is the time that the program has needed for its first record.
	startTime judge.Seconds
}

type client struct {
	judge.Client
	reader      judge.Reader
	lastSent    map[traits]judge.Seconds
	lastSuccess judge.Seconds
	lastWrite   judge.Seconds // when it has sent its last acknowledged write
	// groups maps a topic to the group whose offsets this client has asked for, or to "" if there are several.
	groups map[string]string
}

type topic struct {
	judge.Use
	writes     []*judge.Write
	bySequence map[sequence]*judge.Write
	fetchedTo  map[groupPartition]int64
	refusals   map[clientPartition]judge.Refusals
	fetched    map[int32]map[*client]fetchPosition
	readings   map[string]map[int32]*reading       // by group
	receipts   map[string]map[int32]judge.Receipts // by the group that they name, or ""
	ends       []int64                             // by partition, once the faults have ended
	isFed      bool
}

func (t *topic) hasRecords() bool { return len(t.writes) > 0 || t.isFed }

type clientPartition struct {
	client    string
	partition int32
}

func newTraffic(o Options) *traffic {
	t := &traffic{began: time.Now(), seed: maphash.MakeSeed(), plan: planOf(o),
		report: judge.Report{Seed: o.Seed, Faults: judge.Timeline{}, Findings: []judge.Finding{}, Notes: []string{},
			Clients: []judge.Client{}, NotChecked: []string{}},
		clients: map[string]*client{}, topicNames: map[[16]byte]string{}, topics: map[string]*topic{},
		transactions: map[string]*transaction{}, fetchedAgain: map[string]int64{}, groups: map[string]*group{},
		fetchedTopics: map[string]bool{}, hasReceipts: map[string]bool{}, disconnects: map[int]judge.Seconds{}}
	for name := range o.Feeds {
		t.topicLocked(name).isFed = true
	}
	return t
}

func (t *traffic) now() judge.Seconds { return judge.Seconds(time.Since(t.began).Microseconds()) / 1e6 }

// nameLocked returns a topic's name, which the client has learned from Metadata if the message has only the id.
func (t *traffic) nameLocked(name string, id [16]byte) string {
	return cmp.Or(strings.Clone(name), t.topicNames[id])
}

func (t *traffic) topicLocked(name string) *topic {
	if t.topics[name] == nil {
		t.topics[name] = &topic{bySequence: map[sequence]*judge.Write{}, fetchedTo: map[groupPartition]int64{},
			refusals: map[clientPartition]judge.Refusals{}, fetched: map[int32]map[*client]fetchPosition{},
			readings: map[string]map[int32]*reading{}, receipts: map[string]map[int32]judge.Receipts{}}
	}
	return t.topics[name]
}

// begin records a request.
func (t *traffic) begin(e *exchange) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := cmp.Or(e.header.ClientID, judge.NoClientID)
	c := t.clients[id]
	if c == nil {
		c = &client{Client: judge.Client{ID: strings.Clone(id)}, lastSent: map[traits]judge.Seconds{}, groups: map[string]string{}}
		c.reader.Client = &c.Client
		t.clients[c.ID] = c
	}
	e.client, e.sent = c, t.now()
	switch req := e.request.(type) {
	case nil:
		e.traits = 0
	case *kmsg.ApiVersionsRequest:
		c.Software = cmp.Or(req.ClientSoftwareName, c.Software)
	case *kmsg.SASLHandshakeRequest:
		t.unchecked = cmp.Or(t.unchecked, fmt.Errorf("%s could not connect, because it tries to log in; turn its SASL off", c.ID))
	case *kmsg.ProduceRequest:
		t.beginWritesLocked(e, req)
	case *kmsg.FetchRequest:
		t.beginFetchLocked(c, req)
	}
	t.beginGroupRequestLocked(e)
	c.lastSent[e.traits] = e.sent
	if e.isOfConsumer() {
		c.reader.Waiting++
	}
}

// finish records the end of an exchange. The answer is nil if the broker has given none.
func (t *traffic) finish(e *exchange, answer kmsg.Response, isDelivered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if metadata, ok := answer.(*kmsg.MetadataResponse); ok {
		for _, described := range metadata.Topics {
			if described.Topic != nil {
				t.topicNames[described.TopicID] = *described.Topic
			}
		}
	}
	t.finishWritesLocked(e, answer, isDelivered)
	t.finishTransactionLocked(e, answer)
	if e.group != nil {
		e.group.finishMembership(e, answer)
		t.finishCommitLocked(e, answer)
	}
	if !isDelivered {
		answer = nil
	}
	t.finishReadLocked(e, answer)
}

func (t *traffic) recordDisconnect(c *connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.disconnects[c.number] = t.now()
}

// succeedLocked ends a client's pause.
func (t *traffic) succeedLocked(c *client) {
	now := t.now()
	if c.lastSuccess > 0 && t.report.Faults.During(c.lastSuccess, now) > 0 {
		c.LongestPause = max(c.LongestPause, now-c.lastSuccess)
	}
	c.lastSuccess = now
}

// activeClients returns the ids of the clients that have lately sent a request with one of the traits, sorted.
func (t *traffic) activeClients(wanted traits) (active []string) {
	const lately = 15
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for id, c := range t.clients {
		if c.hasSent(wanted, now-lately) {
			active = append(active, id)
		}
	}
	slices.Sort(active)
	return active
}

func (c *client) hasSent(wanted traits, since judge.Seconds) bool {
	for sent, at := range c.lastSent {
		if sent&wanted != 0 && at >= since {
			return true
		}
	}
	return false
}

func (t *traffic) hasSentLocked(wanted traits, since judge.Seconds) bool {
	for _, c := range t.clients {
		if c.hasSent(wanted, since) {
			return true
		}
	}
	return false
}

// hasBegun reports whether the application has written a record. The consumer of a fed topic need not write, but it
// gets some time to do so, because the first faults strike writes.
func (t *traffic) hasBegun() bool {
	const firstWriteTime = 4
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hasSentLocked(writes, 0) || (t.firstFedFetch > 0 && t.now()-t.firstFedFetch > firstWriteTime)
}

// beginFault returns the fault's number.
func (t *traffic) beginFault(f fault, text string, start judge.Seconds) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	number := len(t.report.Faults) + 1
	t.report.Faults = append(t.report.Faults, judge.Fault{Number: number, Kind: f.kind, Text: text, Start: start})
	if f.isSevere {
		t.lastSevere = number
	}
	return number
}

func (t *traffic) endFault() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.report.Faults[len(t.report.Faults)-1].End = t.now()
}

// fail records why a part of the run cannot be checked. The error may be nil.
func (t *traffic) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unchecked = cmp.Or(t.unchecked, err)
}

func (t *traffic) omit(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.report.Omit(format, args...)
}

// failedWriteLocked returns a topic's failed write, unless its client has written to any topic since.
func (t *traffic) failedWriteLocked(to *topic) *judge.Write {
	if to.Failed == nil || t.clients[to.Failed.Client.ID].lastWrite >= to.Failed.Ended {
		return nil
	}
	return to.Failed
}

func (t *traffic) hasFailedWrite(since judge.Seconds) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, to := range t.topics {
		if w := t.failedWriteLocked(to); w != nil && w.Ended >= since {
			return true
		}
	}
	return false
}

// absentClients returns the findings for clients that have stopped at a fault, and the transactions that nobody will end.
func (t *traffic) absentClients(hasExited bool) (found []judge.Finding, abandoned map[string]transaction) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(t.topics)) {
		use := t.topics[name].Use
		use.Failed = t.failedWriteLocked(t.topics[name])
		found = append(found, t.report.Absences(name, use)...)
		for _, refusals := range t.topics[name].refusals {
			found = append(found, t.report.Refusal(refusals, t.now())...)
		}
	}
	abandoned = map[string]transaction{}
	for id, x := range t.transactions {
		if x.First != nil && (hasExited || x.isAbandoned(t.now())) {
			abandoned[id] = *x
		}
	}
	return found, abandoned
}

// checkStillWorking returns an error if a part of a running application has fallen silent without a failed request. That is no
// finding, because it may have finished its work. But a thread that has ended at a timeout looks the same.
func (t *traffic) checkStillWorking() error {
	const silence = 10
	t.mu.Lock()
	defer t.mu.Unlock()
	var lastWrite judge.Seconds
	for _, c := range t.clients {
		lastWrite = max(lastWrite, c.lastWrite)
	}
	// A consumer of a fed topic need not write, and its faults do not depend on writes.
	hasStoppedWriting := len(t.report.Faults) > 0 && t.now()-lastWrite > silence && t.report.RecordsFed == 0
	if hasStoppedWriting && len(t.missedFaultsLocked(faults)) > 0 {
		return fmt.Errorf("the application wrote nothing after %.1fs, and so missed faults; check whether an error has ended its producer", lastWrite)
	}
	for _, name := range slices.Sorted(maps.Keys(t.topics)) {
		use := t.topics[name].Use
		if use.Reader == nil || use.Written == nil || use.Reader.Waiting > 0 {
			continue
		}
		if c := t.clients[use.Reader.Client.ID]; c.hasSent(joins, 0) && !c.hasSent(fetches|joins, use.Written.Sent-silence) {
			return fmt.Errorf("%s has stopped reading %s, which still gets records; check whether an error has ended that consumer", c.ID, name)
		}
	}
	return nil
}

func (t *traffic) hasAbsentClients() bool {
	found, abandoned := t.absentClients(false)
	return len(found)+len(abandoned) > 0
}

// judgeAbsentClients asks `isOngoing` about a transaction whose end was requested without an answer. No case is judged twice.
func (t *traffic) judgeAbsentClients(hasExited bool, isOngoing func(id string) bool) (hasFindings bool) {
	found, abandoned := t.absentClients(hasExited)
	maps.DeleteFunc(abandoned, func(id string, x transaction) bool { return x.mayHaveEnded && !isOngoing(id) })
	t.mu.Lock()
	defer t.mu.Unlock()
	t.report.AddAll(found)
	for _, f := range found {
		t.topicLocked(f.Topic).Use = judge.Use{}
	}
	for _, id := range slices.Sorted(maps.Keys(abandoned)) {
		t.report.AddOpenTransaction(id, abandoned[id].Transaction)
		t.transactions[id].end()
	}
	return len(found)+len(abandoned) > 0
}

func (t *traffic) conclude(status int, allowed []string) judge.Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &t.report
	for _, id := range slices.Sorted(maps.Keys(t.clients)) {
		if c := t.clients[id]; c.hasSent(writes|fetches, 0) {
			r.Clients = append(r.Clients, c.Client)
			r.NoteRisks(&c.Client, c.hasSent(lacksAcks, 0), c.hasSent(lacksIdempotence, 0))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.fetchedAgain)) {
		r.Note("The group %s fetched up to %s again. Their processing must tolerate that.", name, human.Count(int(t.fetchedAgain[name]), "record", "records"))
	}
	for _, id := range slices.Sorted(maps.Keys(t.transactions)) {
		if t.transactions[id].First != nil {
			r.Note("The transaction %q was open when the application was stopped. A clean shutdown should end it.", id)
		}
	}
	if len(r.Faults) > 0 {
		t.reportMissedFaultsLocked()
	}
	if r.RecordsWritten > 0 {
		r.Omit("records that a producer never sent: check the result of each write, and flush before the exit")
	}
	if r.RecordsWritten > 0 && r.RecordsFetched == 0 {
		r.Omit("consumers: none has fetched a record; one that starts slowly needs a longer run")
	}
	r.Allow(allowed)
	r.CommandStatus = status
	r.Conclude(t.unchecked)
	return *r
}

func (t *traffic) reportMissedFaultsLocked() {
	if missed := t.missedFaultsLocked(faults); len(missed) > 0 {
		t.report.Note("The run ended before these faults: %s.", strings.Join(missed, ", "))
	}
	if missed := t.missedFaultsLocked(append(slices.Clone(groupFaults), outageFault)); len(missed) > 0 {
		advice := "run a service with --for 2m, and with --feed or --restart"
		if t.plan.hasOutage {
			advice = "the run ended first, or the application sent no request to strike"
		}
		t.report.Omit("the reaction to %s: %s", strings.Join(missed, ", "), advice)
	}
	if t.lastRestart == 0 {
		t.report.Omit("a crash of the program, which --restart causes")
	}
}

// missedFaultsLocked returns the kinds of the pending faults.
func (t *traffic) missedFaultsLocked(among []fault) (missed []string) {
	for _, f := range among {
		if t.isPendingLocked(f) {
			missed = append(missed, f.kind)
		}
	}
	return missed
}
