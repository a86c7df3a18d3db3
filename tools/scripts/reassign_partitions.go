package scripts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

var reassignPartitions = Script{name: "kafka-reassign-partitions", summary: "This tool helps to move topic partitions between replicas.", run: runReassignPartitions, options: append([]option{
	{name: "generate", help: "propose replicas for the topics of --topics-to-move-json-file on the brokers of --broker-list"},
	{name: "execute", help: "start the moves of --reassignment-json-file"},
	{name: "verify", help: "show how far the moves of --reassignment-json-file are; remove the throttles when all moves have ended"},
	{name: "cancel", help: "cancel the moves of --reassignment-json-file"},
	{name: "list", help: "list the running moves"},
	{name: "reassignment-json-file", arg: "file", help: `{"partitions": [{"topic": "orders", "partition": 1, "replicas": [1, 2], "log_dirs": ["any", "/disk2"]}]}; log_dirs may be omitted`},
	{name: "topics-to-move-json-file", arg: "file", help: `{"topics": [{"topic": "orders"}]}`},
	{name: "broker-list", arg: "brokers", help: "ids of brokers, comma separated"},
	{name: "disable-rack-aware", help: "generate: ignore racks"},
	{name: "throttle", arg: "rate", number: true, help: "execute: most bytes per second between brokers"},
	{name: "replica-alter-log-dirs-throttle", arg: "rate", number: true, help: "execute: most bytes per second between the log directories of a broker"},
	{name: "timeout", arg: "ms", number: true, help: "longest wait until a move between log directories can begin (default 10000)"},
	{name: "additional", help: "execute although other moves run, or change the throttle of running moves"},
	{name: "preserve-throttles", help: "verify, cancel: keep the throttles"},
	{name: "disallow-replication-factor-change", help: "execute: refuse to change the number of replicas"},
}, brokersOrControllers...)}

// reassignAction is an action of the script, with the options that it needs and the others that it accepts.
type reassignAction struct {
	name              string
	required, allowed []string
	run               func(*reassigner, context.Context) error
}

const planOption = "reassignment-json-file"

var reassignActions = []reassignAction{
	{"generate", []string{"topics-to-move-json-file", "broker-list"}, []string{"disable-rack-aware"}, (*reassigner).generate},
	{"execute", []string{planOption}, []string{"additional", "throttle", "replica-alter-log-dirs-throttle", "timeout", "disallow-replication-factor-change"}, (*reassigner).execute},
	{"verify", []string{planOption}, []string{"preserve-throttles"}, (*reassigner).verify},
	{"cancel", []string{planOption}, []string{"preserve-throttles", "timeout", "bootstrap-controller"}, (*reassigner).cancel},
	{"list", nil, []string{"bootstrap-controller"}, (*reassigner).list},
}

// reassigner is one call of the script.
type reassigner struct {
	*call
	cluster kmsg.Requestor
	session *moves.Session // nil with --bootstrap-controller
	plan    reassignmentPlan
}

func chooseReassignAction(c *call) (action reassignAction, err error) {
	chosen := slices.DeleteFunc(slices.Clone(reassignActions), func(a reassignAction) bool { return !c.has(a.name) })
	switch {
	case len(chosen) != 1:
		return action, usage("Command must include exactly one action: --generate, --execute, --verify, --cancel, --list")
	case c.count("bootstrap-server", "bootstrap-controller") == 2:
		return action, usage("Please don't specify both --bootstrap-server and --bootstrap-controller")
	case c.count("bootstrap-server", "bootstrap-controller") == 0:
		return action, usage("Please specify either --bootstrap-server or --bootstrap-controller")
	}
	action = chosen[0]
	if err := c.require(action.required...); err != nil {
		return action, err
	}
	accepted := slices.Concat(action.required, action.allowed, []string{action.name, "bootstrap-server", "command-config"})
	for _, name := range c.given {
		if !slices.Contains(accepted, name) {
			return action, usage(`Option "[%s]" can't be used with action "[%s]"`, name, action.name)
		}
	}
	return action, nil
}

// refusal is an error that the script prints without the prefix "Error: ".
type refusal string

func (r refusal) Error() string { return string(r) }

func runReassignPartitions(ctx context.Context, c *call) error {
	action, err := chooseReassignAction(c)
	if err != nil {
		return err
	}
	if err = (&reassigner{call: c}).run(ctx, action); err == nil {
		return nil
	}
	// Kafka's script prints its errors to the standard output.
	if errors.As(err, new(refusal)) {
		fmt.Fprintln(c.out, err)
	} else {
		fmt.Fprintln(c.out, "Error:", err)
	}
	return errPrinted
}

func (r *reassigner) run(ctx context.Context, action reassignAction) (err error) {
	if r.has(planOption) {
		if r.plan, err = readReassignmentPlan(r.value(planOption)); err != nil {
			return err
		}
	}
	var done func()
	if r.cluster, done, err = r.connect(ctx); err != nil {
		return err
	}
	defer done()
	if cl, toBrokers := r.cluster.(*kgo.Client); toBrokers {
		if r.session, err = moves.Open(ctx, cl); err != nil {
			return err
		}
		r.cluster = r.session
	}
	return action.run(r, ctx)
}

func (r *reassigner) list(ctx context.Context) error {
	moving, err := moves.List(ctx, r.cluster, nil)
	if err != nil {
		return err
	}
	if len(moving) == 0 {
		fmt.Fprintln(r.out, "No partition reassignments found.")
		return nil
	}
	fmt.Fprintln(r.out, "Current partition reassignments:")
	for _, k := range moves.SortedKeys(moving) {
		line := fmt.Sprintf("%v: replicas: %s.", k, human.Join(moving[k].Replicas, ","))
		if adding := moving[k].Adding; len(adding) > 0 {
			line += " adding: " + human.Join(adding, ",") + "."
		}
		if removing := moving[k].Removing; len(removing) > 0 {
			line += " removing: " + human.Join(removing, ",") + "."
		}
		fmt.Fprintln(r.out, line)
	}
	return nil
}

// generate proposes what gregor cluster balance would do if the cluster had only the chosen topics and brokers. Kafka's
// script places all replicas again at random, which copies more.
func (r *reassigner) generate(ctx context.Context) error {
	brokers, err := parseBrokerList(r.value("broker-list"))
	if err != nil {
		return err
	}
	topics, err := readTopicsToMove(r.value("topics-to-move-json-file"))
	if err != nil {
		return err
	}
	v, err := r.session.Survey(ctx, moves.BriefRetry)
	if err != nil {
		return err
	}
	if err := errors.Join(v.Err(), checkTopicsExist(v.State, slices.Sorted(maps.Keys(topics)))); err != nil {
		return err
	}
	c, err := r.chosenCluster(v, brokers, topics)
	if err != nil {
		return err
	}
	plan := balance.Make(c, balance.Goals{Even: true})
	for _, o := range plan.Obstacles {
		err = errors.Join(err, fmt.Errorf("%s-%d: %s", o.Topic, o.Partition, o.Reason))
	}
	if err != nil {
		return err
	}
	current, proposed := map[moves.Key][]int32{}, map[moves.Key][]int32{}
	for _, p := range c.Partitions {
		k := moves.Key{Topic: p.Topic, Partition: p.Index}
		current[k], proposed[k] = v.Partitions[k].Replicas, p.Replicas
	}
	for _, m := range plan.Moves {
		proposed[moves.Key{Topic: m.Topic, Partition: m.Partition}] = m.To
	}
	fmt.Fprintf(r.out, "Current partition replica assignment\n%s\n\nProposed partition reassignment configuration\n%s\n", formatAssignment(current, v.Disks), formatAssignment(proposed, nil))
	return nil
}

// chosenCluster returns a cluster that has only some topics, and in which only some brokers keep replicas.
func (r *reassigner) chosenCluster(v *moves.Survey, brokers []int32, topics map[string]bool) (balance.Cluster, error) {
	c := v.Cluster(nil)
	usable, inRacks := 0, 0
	for i := range c.Brokers {
		b := &c.Brokers[i]
		if r.has("disable-rack-aware") {
			b.Rack = ""
		}
		if !slices.Contains(brokers, b.ID) || b.State != balance.Serving {
			b.State = balance.Dead // a draining broker would have to be replaced within its rack
		} else if usable++; b.Rack != "" {
			inRacks++
		}
	}
	if inRacks != 0 && inRacks != usable {
		return c, errors.New("Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment without rack information.")
	}
	c.Partitions = slices.DeleteFunc(c.Partitions, func(p balance.Partition) bool { return !topics[p.Topic] })
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if p.Moving, p.Leader = false, max(p.Leader, 0); len(p.Replicas) > usable { // Kafka also proposes replicas for a partition that cannot move now
			return c, fmt.Errorf("The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.", len(p.Replicas), usable)
		}
	}
	return c, nil
}

func parseBrokerList(text string) (brokers []int32, err error) {
	for word := range strings.SplitSeq(text, ",") {
		id, err := strconv.ParseInt(strings.TrimSpace(word), 10, 32)
		if err != nil {
			return nil, refusal(fmt.Sprintf("For input string: %q", word))
		}
		if slices.Contains(brokers, int32(id)) {
			return nil, fmt.Errorf("Broker list contains duplicate entries: [%d]", id)
		}
		brokers = append(brokers, int32(id))
	}
	return brokers, nil
}

const unknownPartition = "org.apache.kafka.common.errors.UnknownTopicOrPartitionException: "

func checkTopicsExist(state *moves.State, topics []string) error {
	for _, topic := range topics {
		if _, exists := state.Partitions[moves.Key{Topic: topic}]; !exists && state.Failed[topic] == nil {
			return fmt.Errorf("%sTopic %s not found.", unknownPartition, topic)
		}
	}
	return nil
}

// pluralS returns the ending of a noun for n things.
func pluralS(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}
