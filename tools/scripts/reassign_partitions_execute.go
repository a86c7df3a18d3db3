package scripts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

func (r *reassigner) execute(ctx context.Context) error {
	if err := r.plan.check(); err != nil {
		return err
	}
	state, err := r.readState(ctx)
	if err != nil {
		return err
	}
	current, err := r.currentReplicas(state)
	if err != nil {
		return err
	}
	keys := moves.SortedKeys(current)
	holders := slices.DeleteFunc(brokersOf(current), func(id int32) bool { return !state.IsLive(id) })
	disks, err := r.session.ReadDisks(ctx, holders, keys)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.out, "Current partition replica assignment\n\n%s\n\nSave this to use as the --reassignment-json-file option during rollback\n", formatAssignment(current, disks))
	if err := r.setThrottles(ctx, state); err != nil {
		return err
	}
	refused, err := moves.Reassign(ctx, r.cluster, r.plan.replicas, r.has("disallow-replication-factor-change"))
	if err != nil {
		return err
	}
	if len(refused) > 0 {
		return refusedPartitions("Error reassigning partition(s):", refused)
	}
	fmt.Fprintf(r.out, "Successfully started partition reassignment%s for %s\n", pluralS(len(keys)), human.Join(keys, ","))
	return r.moveToDirs(ctx, r.plan.dirs)
}

// readState returns all reassignments, and the partitions of the plan's topics.
func (r *reassigner) readState(ctx context.Context) (*moves.State, error) {
	moving, err := moves.List(ctx, r.cluster, nil)
	if err != nil {
		return nil, err
	}
	state, err := moves.ReadTopics(ctx, r.cluster, moves.TopicsOf(moves.SortedKeys(r.plan.replicas)))
	if err != nil {
		return nil, err
	}
	state.Moving = moving
	return state, state.Err()
}

// currentReplicas returns the replicas that the plan's partitions have now, or an error if the plan does not fit the cluster.
func (r *reassigner) currentReplicas(state *moves.State) (map[moves.Key][]int32, error) {
	if len(state.Moving) > 0 && !r.has("additional") {
		return nil, refusal("Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a new partition " +
			"assignment in addition to the existing one. The --additional flag can also be used to change the throttle by resubmitting the current reassignment.")
	}
	if unknown := moves.Without(brokersOf(r.plan.replicas), state.Live); len(unknown) > 0 {
		return nil, fmt.Errorf("Unknown broker id %d", unknown[0])
	}
	keys := moves.SortedKeys(r.plan.replicas)
	if err := checkTopicsExist(state, moves.TopicsOf(keys)); err != nil {
		return nil, err
	}
	current := map[moves.Key][]int32{}
	var missing []moves.Key
	for _, k := range keys {
		if current[k] = state.Partitions[k].Replicas; current[k] == nil {
			missing = append(missing, k)
		}
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("%sUnable to find partition: %s", unknownPartition, human.Join(missing, ", "))
	}
	return current, nil
}

// brokersOf returns the brokers of an assignment, sorted.
func brokersOf(replicas map[moves.Key][]int32) []int32 {
	brokers := slices.Concat(slices.Collect(maps.Values(replicas))...)
	slices.Sort(brokers)
	return slices.Compact(brokers)
}

func refusedPartitions(title string, refused map[moves.Key]error) error {
	lines := []string{title}
	for _, k := range moves.SortedKeys(refused) {
		lines = append(lines, fmt.Sprintf("%v: %s", k, explain(refused[k], "")))
	}
	return refusal(strings.Join(lines, "\n"))
}

// setThrottles throttles the plan's moves and the running ones. Like Kafka's script, it overwrites earlier values.
func (r *reassigner) setThrottles(ctx context.Context, state *moves.State) error {
	between, within := r.number("throttle", -1), r.number("replica-alter-log-dirs-throttle", -1)
	if between < 0 && within < 0 {
		return nil
	}
	fmt.Fprintln(r.out, "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.")
	if between >= 0 {
		t := balance.ThrottlesOf(r.allMoves(state))
		lists := map[string]moves.Settings{}
		for topic := range t.Leaders {
			lists[topic] = moves.Settings{moves.LeaderReplicas: t.Leaders[topic], moves.FollowerReplicas: t.Followers[topic]}
		}
		live := slices.DeleteFunc(t.Brokers, func(id int32) bool { return !state.IsLive(id) })
		rates := moves.Settings{moves.LeaderRate: fmt.Sprint(between), moves.FollowerRate: fmt.Sprint(between)}
		if err := errors.Join(moves.ChangeTopics(ctx, r.cluster, lists), r.session.ChangeBrokers(ctx, live, rates)); err != nil {
			return err
		}
		fmt.Fprintf(r.out, "The inter-broker throttle limit was set to %d B/s\n", between)
	}
	if within >= 0 {
		if err := r.session.ChangeBrokers(ctx, brokersOfDirs(r.plan.dirs), moves.Settings{moves.DiskRate: fmt.Sprint(within)}); err != nil {
			return err
		}
		fmt.Fprintf(r.out, "The replica-alter-dir throttle limit was set to %d B/s\n", within)
	}
	return nil
}

// allMoves returns the moves that will run when the plan has started.
func (r *reassigner) allMoves(state *moves.State) (all []balance.Move) {
	byKey := map[moves.Key]balance.Move{}
	for k, running := range state.Moving {
		byKey[k] = running.Move(k)
	}
	for k, to := range r.plan.replicas {
		byKey[k] = balance.Move{Topic: k.Topic, Partition: k.Partition, From: moves.Without(state.Partitions[k].Replicas, state.Moving[k].Adding), To: to}
	}
	for _, k := range moves.SortedKeys(byKey) {
		all = append(all, byKey[k])
	}
	return all
}

func brokersOfDirs(dirs map[replicaKey]string) (brokers []int32) {
	for k := range dirs {
		brokers = append(brokers, k.broker)
	}
	slices.Sort(brokers)
	return slices.Compact(brokers)
}

// moveToDirs moves replicas to log directories. It asks again until a broker has created a replica that is new to it.
func (r *reassigner) moveToDirs(ctx context.Context, dirs map[replicaKey]string) error {
	pending, end := maps.Clone(dirs), time.Now().Add(time.Duration(r.number("timeout", 10_000))*time.Millisecond)
	for len(pending) > 0 {
		brokers := brokersOfDirs(pending)
		answers, err := moves.EachBroker(r.session, brokers, func(id int32, broker kmsg.Requestor) (map[ids.TopicPartition]error, error) {
			own := map[ids.TopicPartition]string{}
			for k, dir := range pending {
				if k.broker == id {
					own[ids.TopicPartition(k.Key)] = dir
				}
			}
			return admin.AssignLogDirs(ctx, broker, own)
		})
		for _, k := range slices.SortedFunc(maps.Keys(pending), replicaKey.compare) {
			switch refusal := admin.ResultOf(answers[k.broker], ids.TopicPartition(k.Key)); refusal {
			case nil:
				fmt.Fprintf(r.out, "Successfully started moving log directory to %s for replica %v with broker %d \n", pending[k], k.Key, k.broker)
				delete(pending, k)
			case admin.ErrNoAnswer, kerr.ReplicaNotAvailable:
			default:
				err = errors.Join(err, fmt.Errorf("Failed to alter dir for %v: %s", k, exception(refusal, "")))
			}
		}
		if err != nil || len(pending) == 0 {
			return err
		}
		if time.Now().After(end) {
			return refusal(fmt.Sprintf("Timed out before log directory move%s could be started for: %s", pluralS(len(pending)), human.Join(slices.SortedFunc(maps.Keys(pending), replicaKey.compare), ",")))
		}
		if err := admin.Pause(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
