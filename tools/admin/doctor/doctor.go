// Package doctor finds the reasons why clients cannot use a cluster, and
// problems that will soon affect them.
//
//	visit      → connects to an address and asks for metadata, as a client does
//	examine    → visits the bootstrap addresses, then the addresses that the brokers advertise, and runs the checks
//	checks     → the table of all checks, in their order
//	nodes      → asks each broker for its report about itself, and for those of the controllers
//	the others → one file for each group of checks
//
// The checks of the nodes' reports, the links and the clocks cover controllers too. The others concern replicas, clients
// or their listeners, which a controller lacks. A controller that is too old or has stopped is a voter that is behind.
//
// # Adding a check
//
//  1. Add a [State] to the constants and to allStates in this file, and its row in docs/reference/doctor.md.
//  2. Write the check as a method of examination, and add it to the table in checks.go. restores.go is a short example.
//     Add a finding on a node with addAt, so that the console marks that node.
//  3. Add a scenario that produces the state in a cluster to the table in states_test.go.
//
// Run the scenario, and the test that compares the states, the page and the scenarios. A scenario has the name
// of its key in the table, such as "offsets" for the state no-offsets-topic:
//
//	go test ./tools/admin/doctor -run 'TestStates/offsets|TestPageAndCode'
package doctor

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/rackloss"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/human"
)

// State is a kind of problem. docs/reference/doctor.md has a row for each.
type State string

// The states that doctor finds. Scripts use their names.
const (
	NoConnection          State = "no-connection"
	AdvertisedAddress     State = "advertised-address"
	OldBroker             State = "old-broker"
	FeatureTooNew         State = "feature-too-new"
	CertificateExpires    State = "certificate-expires"
	ClocksDiffer          State = "clocks-differ"
	NodeUnreachable       State = "node-unreachable"
	NodeRefused           State = "node-refused"
	SettingsDiffer        State = "settings-differ"
	SettingOverridden     State = "setting-overridden"
	RestrictionIgnored    State = "restriction-ignored"
	WorkStalled           State = "work-stalled"
	ClientStateGrows      State = "client-state-grows"
	ClientStateFull       State = "client-state-full"
	RepliesUnread         State = "replies-unread"
	FewReplicas           State = "few-replicas"
	NoController          State = "no-controller"
	ControllerBehind      State = "controller-behind"
	ControllerWithoutVote State = "controller-without-vote"
	HistoriesDiffer       State = "histories-differ"
	BrokerFenced          State = "broker-fenced"
	BrokerImpaired        State = "broker-impaired"
	RackDown              State = "rack-down"
	RackCut               State = "rack-cut"
	RackAtRisk            State = "rack-at-risk"
	NoLeader              State = "no-leader"
	UnderReplicated       State = "under-replicated"
	UnderMinISR           State = "under-min-isr"
	MoveStuck             State = "move-stuck"
	ThrottleForgotten     State = "throttle-forgotten"
	DiskNearlyFull        State = "disk-nearly-full"
	DiskFull              State = "disk-full"
	DiskFailed            State = "disk-failed"
	DataSetAside          State = "data-set-aside"
	RecordsMissing        State = "records-missing"
	RecordsDamaged        State = "records-damaged"
	NoOffsetsTopic        State = "no-offsets-topic"
	TransactionStuck      State = "transaction-stuck"
	TransactionHanging    State = "transaction-hanging"
	ProducerPerRequest    State = "producer-per-request"
	ConnectionPerRequest  State = "connection-per-request"
	CommitPerRecord       State = "commit-per-record"
	RebalanceLoop         State = "rebalance-loop"
	MetadataStorm         State = "metadata-storm"
	LoginLoop             State = "login-loop"
	GroupStalled          State = "group-stalled"
	GroupLosesRecords     State = "group-loses-records"
	DeadLettersWait       State = "dead-letters-wait"
	QueueStandsStill      State = "queue-stands-still"
	JobsKeepFailing       State = "jobs-keep-failing"
	LocksExpire           State = "locks-expire"
	WorkerHangs           State = "worker-hangs"
	JobsExpire            State = "jobs-expire"
	JobsFailed            State = "jobs-failed"
	JobsDiscarded         State = "jobs-discarded"
	StreamsNotReady       State = "streams-not-ready"
	StreamsNoStandbys     State = "streams-no-standbys"
	StoreFailing          State = "store-failing"
	CopyBehind            State = "copy-behind"
	NoStore               State = "no-store"
	StoresDiffer          State = "stores-differ"
	RemoteGap             State = "remote-gap"
	RemoteKept            State = "remote-kept"
	RestoreUnfinished     State = "restore-unfinished"
	MirrorSilent          State = "mirror-silent"
	MirrorStopped         State = "mirror-stopped"
	MirrorSplit           State = "mirror-split"
	MirrorBehind          State = "mirror-behind"
	SwitchUnfinished      State = "switch-unfinished"
	NoRegistry            State = "no-registry"
	RegistrySilent        State = "registry-silent"
	RegistryBehind        State = "registry-behind"
	RegistryCannotWrite   State = "registry-cannot-write"
	SchemasAtRisk         State = "schemas-at-risk"
	SchemasSkipped        State = "schemas-skipped"
	SchemasLost           State = "schemas-lost"
)

// allStates are the names that --accept knows.
var allStates = []State{
	NoConnection, AdvertisedAddress, OldBroker, FeatureTooNew, CertificateExpires, ClocksDiffer, NodeUnreachable,
	NodeRefused, SettingsDiffer, SettingOverridden, RestrictionIgnored, WorkStalled, ClientStateGrows, ClientStateFull,
	RepliesUnread, FewReplicas, NoController, ControllerBehind, ControllerWithoutVote, HistoriesDiffer, BrokerFenced,
	BrokerImpaired, RackDown, RackCut, RackAtRisk, NoLeader, UnderReplicated, UnderMinISR, MoveStuck,
	ThrottleForgotten, DiskNearlyFull,
	DiskFull, DiskFailed, DataSetAside, RecordsMissing, RecordsDamaged, NoOffsetsTopic, TransactionStuck,
	TransactionHanging, ProducerPerRequest, ConnectionPerRequest, CommitPerRecord, RebalanceLoop, MetadataStorm,
	LoginLoop, GroupStalled, GroupLosesRecords, DeadLettersWait, QueueStandsStill, LocksExpire, WorkerHangs, JobsExpire,
	JobsKeepFailing, JobsFailed, JobsDiscarded, StreamsNotReady, StreamsNoStandbys, StoreFailing, CopyBehind, NoStore, StoresDiffer, RemoteGap,
	RemoteKept, RestoreUnfinished, MirrorSilent, MirrorStopped, MirrorSplit, MirrorBehind, SwitchUnfinished, NoRegistry,
	RegistrySilent, RegistryBehind, RegistryCannotWrite, SchemasAtRisk, SchemasSkipped, SchemasLost,
}

// Finding is a problem that was found. Its JSON names must not change, because scripts use them.
type Finding struct {
	Where   string `json:"where"`
	Problem string `json:"problem"`
	Fix     string `json:"cure"`
	State   State  `json:"state"`
	// PartOf is the Where of a finding about a rack that includes this finding.
	PartOf string `json:"partOf,omitempty"`

	at           *location // may be nil; a pointer, because findings are keys of maps
	isSlowBroker bool      // the broker stalls or is slow, and does not only lack links
	// answersInTime is set if an impaired broker only has a slow disk or process, and so hinders no check.
	answersInTime bool
	timedOutAt    string // the address that has not answered this client in time, or ""
}

func (f Finding) String() string {
	return human.Text(fmt.Sprintf("%s: %s. %s. [%s]", f.Where, f.Problem, f.Fix, f.State))
}

// Report is the result of an examination.
type Report struct {
	Findings   []Finding
	Cluster    string // id; empty if no broker has answered
	Brokers    int    // number of brokers that answer at their advertised address
	Partitions int
	Survival   string // says whether the cluster survives the loss of a rack; "" without racks, or if that is not known
	// HasWarning means that a note contradicts "nothing is wrong": the cluster needs one of its racks, records
	// wait, or requests are refused or held back.
	HasWarning bool
	Notes      []string // what is unusual, but no problem
	Accepted   int      // findings that Accept has turned into notes
	Forbidden  []string // checks that the client has no permission for
	Skipped    []string // checks that this cluster does not make possible, each with the reason
	Failed     []error  // checks that could not be completed
	// Nodes has the nodes that a finding blames, if it would also appear because they are down.
	Nodes map[Finding][]int32

	notes            []note               // the source of Notes
	topics           map[Finding][]string // by which an operator can accept a finding
	subjects         map[Finding]int32    // the node that a finding is about, if an outage of its rack would explain it
	senders          map[Finding][]int32  // the nodes whose connections to that node fail
	members          []member
	brokenLinks      [][2]int32              // pairs of brokers of which one cannot connect to the other
	voterStates      []rackloss.Voter        // without their racks
	activeController int32                   // -1 = not known
	controllerIDs    []ids.NodeID            // the voters, and the controllers without a vote; empty if the quorum was not described
	certificateEnds  map[certificateEnd]bool // those that have a finding
	groupCreator     *fair.Owner             // the largest creator of groups, if their table has a finding
}

// IsComplete reports whether all checks were done.
func (r *Report) IsComplete() bool { return len(r.Forbidden)+len(r.Skipped)+len(r.Failed) == 0 }

// has reports whether a finding has one of the states.
func (r *Report) has(states ...State) bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return slices.Contains(states, f.State) })
}

// hasUnreliableBroker reports whether an impaired broker may fail to answer. A broker with an older disk is slow for
// good, so it must not turn checks off.
func (r *Report) hasUnreliableBroker() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.State == BrokerImpaired && !f.answersInTime })
}

// isPartlyDown reports whether a finding explains why healthy clients wait, or repeat their requests.
func (r *Report) isPartlyDown() bool {
	return r.has(NoController, NoLeader, UnderMinISR, BrokerFenced, BrokerImpaired, AdvertisedAddress, NoOffsetsTopic)
}

func (r *Report) skip(check, reason string) {
	line := human.Text(fmt.Sprintf("%s (%s)", check, oneLine(reason)))
	if !slices.Contains(r.Skipped, line) {
		r.Skipped = append(r.Skipped, line)
	}
}

func (r *Report) add(state State, where, problem, fix string, nodes ...int32) {
	r.addFinding(Finding{Where: where, Problem: problem, Fix: fix, State: state}, nodes)
}

func (r *Report) addFinding(f Finding, blamed []int32) {
	if r.Nodes == nil {
		r.Nodes = map[Finding][]int32{}
	}
	r.Findings, r.Nodes[f] = append(r.Findings, f), blamed
}

// setSubject records the node that the last finding is about.
func (r *Report) setSubject(node int32) {
	if r.subjects == nil {
		r.subjects = map[Finding]int32{}
	}
	r.subjects[r.Findings[len(r.Findings)-1]] = node
}

const tooOld = "a node is too old for the request"

// answered reports whether err is nil. Otherwise it records that the check was not done.
func (r *Report) answered(check string, err error) bool {
	switch {
	case err == nil:
	case errors.Is(err, kerr.UnsupportedVersion):
		r.skip(check, tooOld)
	case errors.Is(err, kerr.ClusterAuthorizationFailed), errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed):
		r.Forbidden = append(r.Forbidden, check)
	case errors.Is(err, kerr.KafkaStorageError): // the code's description blames the disk, which may be healthy
		cause := strings.ReplaceAll(err.Error(), kerr.KafkaStorageError.Description, "the broker cannot use the log now")
		r.Failed = append(r.Failed, fmt.Errorf("not checked: %s: %s", check, cause))
	default:
		r.Failed = append(r.Failed, fmt.Errorf("not checked: %s: %w", check, err))
	}
	return err == nil
}
