package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
)

// Examine visits the bootstrap addresses, then the addresses that the brokers advertise, and checks the cluster. After
// each step, it calls progress with the number of all steps. If ctx ends, the report has the steps that were complete.
func Examine(ctx context.Context, d *conn.Dialer, bootstrap []string, progress func(steps int)) *Report {
	return examineAt(ctx, d, bootstrap, progress, time.Now())
}

// examination holds what the checks pass to later ones.
type examination struct {
	nodeChecks
	dialer    *conn.Dialer
	bootstrap []string

	first     *visit // describes the cluster; nil if no bootstrap address answers
	answering []*visit
	running   []*visit                // `answering` and the avoided brokers; the quick ones are first
	avoided   []extensions.Impairment // of the brokers that avoidSlowBrokers has removed from `answering`
	search    dial.ControllerSearch
	mirrored  map[string]bool
	moving    moves
	answers   map[int32]bool   // the ids of `running`
	racks     map[int32]string // of brokers and controllers
	clients   []sample         // the usage of all applications
	byTopic   *clientChecks    // nil until usageByTopic has asked
	lagging   []laggingGroup
}

// examineAt computes the ages of certificates and transactions from the given time.
func examineAt(ctx context.Context, d *conn.Dialer, bootstrap []string, progress func(steps int), now time.Time) *Report {
	r := &Report{certificateEnds: map[certificateEnd]bool{}, senders: map[Finding][]int32{}, activeController: -1}
	e := &examination{nodeChecks: nodeChecks{Report: r, now: now}, dialer: d, bootstrap: bootstrap}
	defer e.close()
	r = e.runChecks(ctx, progress)
	r.Notes = mergeNotes(r.notes)
	return r
}

func (e *examination) runChecks(ctx context.Context, progress func(steps int)) *Report {
	r := e.Report
	for _, step := range checks {
		if step.needs > e.reach() {
			break
		}
		before := *r
		before.Findings = slices.Clone(r.Findings)
		step.run(e, ctx)
		if end, ok := ctx.Deadline(); ok && !time.Now().Before(end) {
			<-ctx.Done() // a connection may notice the deadline before the context does
		}
		if ctx.Err() != nil { // the step's findings would blame healthy nodes
			err := fmt.Errorf("not checked: %s, and all later checks: %w", step.name, context.Cause(ctx))
			before.Failed = append(before.Failed, err)
			return &before
		}
		progress(len(checks))
	}
	if e.reach() == metadata {
		r.skip("disks, settings, groups and transactions", "no broker answers at its advertised address")
	}
	return r
}

func (e *examination) close() {
	for _, v := range slices.Concat(e.running, []*visit{e.first}) {
		if v != nil {
			v.nc.Close()
		}
	}
}

func (e *examination) visitBootstrap(ctx context.Context) {
	type attempt struct {
		*visit
		err error
	}
	attempts := askEach(e.Report, e.bootstrap, func(r *Report, address string) (a attempt) {
		if _, _, a.err = net.SplitHostPort(address); a.err != nil {
			r.add(NoConnection, address, "this is not the address of a broker", "Write host:port")
		} else if a.visit, a.err = connect(ctx, e.dialer, address); a.err != nil {
			r.noConnection(ctx, e.dialer, address, a.err)
		}
		return a
	})
	controllers := controllerChecks{nodeChecks: nodeChecks{Report: e.Report, now: e.now}}
	var connected []*visit
	for i, a := range attempts {
		if errors.Is(a.err, kerr.UnsupportedVersion) { // a controller does not serve Metadata
			controllers.ask(ctx, e.dialer, e.bootstrap[i])
		}
		if a.err == nil {
			connected = append(connected, a.visit)
		}
	}
	for _, v := range slices.Concat(splitBySpeed(connected)) {
		if e.first == nil {
			var err error
			if v.metadata, err = admin.Metadata(ctx, v, nil); err == nil {
				e.first = v
				continue
			}
			e.noConnection(ctx, e.dialer, v.address, fmt.Errorf("%w%w", dial.ErrAccepted, err))
		}
		v.nc.Close()
	}
	if e.first == nil {
		controllers.report()
	}
}

func (r *Report) noConnection(ctx context.Context, d *conn.Dialer, address string, err error) {
	problem, fix := dial.Explain(ctx, d, address, err)
	r.add(NoConnection, address, problem, fix)
	r.markTimeout(address, err)
}

// markTimeout records whether the last finding is a timeout, which a slow broker would explain. It changes the finding,
// and so must precede setSubject.
func (r *Report) markTimeout(address string, err error) {
	if conn.IsTimeout(err) {
		r.Findings[len(r.Findings)-1].timedOutAt = address
	}
}

func (e *examination) visitBrokers(ctx context.Context) {
	e.Cluster = admin.ClusterOf(e.first.metadata).ID
	e.search = findController(ctx, e.dialer, e.first)
	if via := e.search.Via; via != "" && via != e.first.address {
		e.first, e.search.Silent = e.leaveCutOff(ctx, e.dialer, e.first, via), nil
	}
	visits := askEach(e.Report, e.first.metadata.Brokers, func(r *Report, b kmsg.MetadataResponseBroker) *visit {
		return r.visitBroker(ctx, e.dialer, e.first, b, e.search.Silent)
	})
	e.answering = slices.DeleteFunc(visits, func(v *visit) bool { return v == nil })
	e.Brokers = len(e.answering)
	e.answers = map[int32]bool{}
	for _, v := range e.answering {
		e.answers[v.broker] = true
		e.certificate(v, e.now)
	}
	if len(e.answering) == 0 {
		e.addConflicts(location{name: e.first.address}, e.first.conflicts)
	}
}

func (e *examination) findMirroredTopics(ctx context.Context) {
	e.mirrored = e.mirroredTopics(ctx, e.first)
}

func (e *examination) collectReports(ctx context.Context) {
	e.nodes = e.askNodes(ctx, e.answering)
	e.racks = racksOf(e.members, e.nodes)
}

func (e *examination) impairedBrokers(ctx context.Context) { e.impaired(ctx, e.answering, e.avoided) }

// partitionsAndMoves checks the partitions, and stores their moves. It lists the moves before and after the
// partitions, because a move that begins or ends in between would look like a replica that is not in sync.
func (e *examination) partitionsAndMoves(ctx context.Context) {
	if e.has(NoController) {
		e.skip("moves, voters and clocks", "no controller answers")
		e.partitions(ctx, e.first, nil) // only the active controller lists moves
		return
	}
	e.moving = e.moves(ctx, e.first)
	if m, err := admin.Metadata(ctx, e.first, nil); e.answered("partitions", err) {
		e.first.metadata = m
	}
	if e.moving != nil {
		maps.Copy(e.moving, e.moves(ctx, e.first))
	}
	e.partitions(ctx, e.first, e.moving)
}

// visitBroker checks a broker at its advertised address, and returns nil unless it answers there. It waits only briefly
// for an address that is known to be silent.
func (r *Report) visitBroker(ctx context.Context, patient *conn.Dialer, first *visit, b kmsg.MetadataResponseBroker, silent map[string]bool) *visit {
	address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	where := atNode("broker", b.NodeID).advertising(address)
	d := new(*patient)
	if silent[address] {
		d.Timeout /= 10
	}
	v, err := connect(ctx, d, address)
	if err != nil {
		problem, fix := dial.Explain(ctx, d, address, err)
		if local(b.Host) && !local(host(first.nc)) {
			problem, fix = "on a client, this address points to the client's own machine",
				"Set advertised.listeners of the broker to a name that clients can resolve"
		} else {
			fix += ". If the address is wrong, set advertised.listeners of the broker"
		}
		r.addAt(AdvertisedAddress, where, problem, fix)
		r.markTimeout(address, err)
		r.setSubject(b.NodeID)
		return nil
	}
	if v.cluster != "" && first.cluster != "" && v.cluster != first.cluster {
		problem := fmt.Sprintf("a broker of another cluster answers there (%s instead of %s)", v.cluster, first.cluster)
		r.addAt(AdvertisedAddress, where, problem, "Correct advertised.listeners of the broker")
		r.setSubject(b.NodeID)
		v.nc.Close()
		return nil
	}
	v.broker, v.metadata = b.NodeID, first.metadata
	r.tooOld(where, v.versions)
	r.disks(ctx, v)
	r.addConflicts(atNode("broker", v.broker), v.conflicts)
	return v
}

// oldestFetch is a version of Fetch that only Kafka 2.1 and later releases support. Clients of Kafka 4
// do not accept brokers before Kafka 2.1 (KIP-896).
const oldestFetch = 10

func (r *Report) tooOld(where location, versions *kmsg.ApiVersionsResponse) {
	for _, k := range versions.ApiKeys {
		if k.ApiKey == 1 && k.MaxVersion < oldestFetch {
			release := kversion.FromApiVersionsResponse(versions).VersionGuess()
			r.addAt(OldBroker, where, fmt.Sprintf("its release (%s) is older than Kafka 2.1, which clients of Kafka 4 require", release), "Upgrade the broker, or use older clients")
		}
	}
}

func host(nc net.Conn) string {
	h, _, _ := net.SplitHostPort(nc.RemoteAddr().String())
	return h
}

// local returns true if the host always means the machine on which the program runs, as localhost
// does.
func local(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && (ip.IsLoopback() || ip.IsUnspecified())
}
