package scripts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

func (r *reassigner) verify(ctx context.Context) error {
	state, err := r.readState(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(r.out, "Status of partition reassignment:")
	for _, k := range moves.SortedKeys(r.plan.replicas) {
		now, want := state.Partitions[k].Replicas, r.plan.replicas[k]
		if _, moving := state.Moving[k]; moving {
			fmt.Fprintf(r.out, "Reassignment of partition %v is still in progress.\n", k)
		} else if slices.Equal(now, want) {
			fmt.Fprintf(r.out, "Reassignment of partition %v is completed.\n", k)
		} else {
			fmt.Fprintf(r.out, "There is no active reassignment of partition %v, but replica set is %s rather than %s.\n", k, human.Join(now, ","), human.Join(want, ","))
		}
	}
	logs, err := r.readLogs(ctx)
	if err != nil {
		return err
	}
	var lines []string
	running := len(state.Moving) > 0
	for _, k := range slices.SortedFunc(maps.Keys(logs), replicaKey.compare) {
		lines = append(lines, dirMoveText(k, logs[k], r.plan.dirs[k]))
		running = running || logs[k].Dir == "" || logs[k].FutureDir != ""
	}
	fmt.Fprintln(r.out, strings.Join(lines, "\n"))
	if running || r.has("preserve-throttles") {
		return nil
	}
	return r.clearThrottles(ctx)
}

// readLogs returns the logs of the replicas for which the plan names a directory.
func (r *reassigner) readLogs(ctx context.Context) (map[replicaKey]balance.Log, error) {
	if len(r.plan.dirs) == 0 {
		return nil, nil
	}
	if r.session == nil {
		return nil, errBrokersOnly
	}
	disks, err := r.session.ReadDisks(ctx, brokersOfDirs(r.plan.dirs), moves.SortedKeys(r.plan.replicas))
	logs := map[replicaKey]balance.Log{}
	for k := range r.plan.dirs {
		logs[k] = disks[k.broker].Logs[balance.Key(k.Key)]
	}
	return logs, err
}

func dirMoveText(k replicaKey, log balance.Log, target string) string {
	switch {
	case log.Dir == "":
		return fmt.Sprintf("Partition %v is not found in any live log dir on broker %d. There is likely an offline log directory on the broker.", k.Key, k.broker)
	case log.FutureDir == target:
		return fmt.Sprintf("Reassignment of replica %v is still in progress.", k)
	case log.FutureDir != "":
		return fmt.Sprintf("Partition %v on broker %d is being moved to log dir %s instead of %s.", k.Key, k.broker, log.FutureDir, target)
	case log.Dir != target:
		return fmt.Sprintf("Partition %v on broker %d is not being moved from log dir %s to %s.", k.Key, k.broker, log.Dir, target)
	}
	return fmt.Sprintf("Reassignment of replica %v completed successfully.", k)
}

func (r *reassigner) cancel(ctx context.Context) error {
	moving, err := moves.List(ctx, r.cluster, moves.SortedKeys(r.plan.replicas))
	if err != nil {
		return err
	}
	targets := map[moves.Key][]int32{}
	for k := range moving {
		targets[k] = nil
	}
	switch refused, err := moves.Reassign(ctx, r.cluster, targets, false); {
	case err != nil:
		return err
	case len(refused) > 0:
		return refusedPartitions(fmt.Sprintf("Error cancelling partition reassignment%s for:", pluralS(len(refused))), refused)
	case len(targets) > 0:
		fmt.Fprintf(r.out, "Successfully cancelled partition reassignment%s for: %s\n", pluralS(len(targets)), human.Join(moves.SortedKeys(targets), ","))
	default:
		fmt.Fprintln(r.out, "None of the specified partition reassignments are active.")
	}
	logs, err := r.readLogs(ctx)
	if err != nil {
		return err
	}
	back := map[replicaKey]string{} // a move to the current directory cancels the running one
	for k, log := range logs {
		if log.Dir != "" && log.FutureDir != "" {
			back[k] = log.Dir
		}
	}
	if len(back) == 0 {
		fmt.Fprint(r.out, "None of the specified partition moves are active.") // Kafka prints no line break either
	}
	if err := r.moveToDirs(ctx, back); err != nil || r.has("preserve-throttles") {
		return err
	}
	return r.clearThrottles(ctx)
}

// clearThrottles removes the rates of all live brokers and the lists of the plan's topics, also those that others have set.
func (r *reassigner) clearThrottles(ctx context.Context) error {
	if r.session == nil {
		return errors.New("Throttles are removed through brokers: use --bootstrap-server, or add --preserve-throttles")
	}
	state, err := moves.ReadTopics(ctx, r.cluster, []string{})
	if err != nil {
		return err
	}
	fmt.Fprintf(r.out, "Clearing broker-level throttles on broker%s %s\n", pluralS(len(state.Live)), human.Join(state.Live, ","))
	err = r.session.ChangeBrokers(ctx, state.Live, moves.Settings{moves.LeaderRate: "", moves.FollowerRate: "", moves.DiskRate: ""})
	for _, id := range moves.Without(brokersOf(r.plan.replicas), state.Live) {
		err = errors.Join(err, fmt.Errorf("Broker %d is down, and keeps its throttles", id))
	}
	topics, lists := moves.TopicsOf(moves.SortedKeys(r.plan.replicas)), map[string]moves.Settings{}
	for _, topic := range topics {
		lists[topic] = moves.Settings{moves.LeaderReplicas: "", moves.FollowerReplicas: ""}
	}
	fmt.Fprintf(r.out, "Clearing topic-level throttles on topic%s %s\n", pluralS(len(topics)), strings.Join(topics, ","))
	return errors.Join(err, moves.ChangeTopics(ctx, r.cluster, lists))
}
