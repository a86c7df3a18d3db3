package scripts

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

var logDirs = Script{name: "kafka-log-dirs", summary: "This tool helps to query log directory usage on the specified brokers.", run: runLogDirs, options: append([]option{
	{name: "describe", help: "REQUIRED: print the log directories and their replicas as JSON"},
	{name: "broker-list", arg: "0,1,...", help: "the brokers to ask (default: all)"},
	{name: "topic-list", arg: "topic,...", help: "the topics to show (default: all)"},
}, connection...)}

// The JSON of kafka-log-dirs. The members have the order in which Kafka prints them.
type (
	brokerJSON struct {
		Broker  int32        `json:"broker"`
		LogDirs []logDirJSON `json:"logDirs"`
	}
	logDirJSON struct {
		Partitions []replicaJSON `json:"partitions"`
		Error      *string       `json:"error"`
		LogDir     string        `json:"logDir"`
	}
	replicaJSON struct {
		Partition string `json:"partition"`
		Size      int64  `json:"size"`
		OffsetLag int64  `json:"offsetLag"`
		IsFuture  bool   `json:"isFuture"`
	}
	logDirsJSON struct {
		Brokers []brokerJSON `json:"brokers"`
		Version int          `json:"version"`
	}
)

func runLogDirs(ctx context.Context, c *call) error {
	if err := c.require("bootstrap-server", "describe"); err != nil {
		return err
	}
	var brokers []int32
	for _, id := range commaList(c.value("broker-list")) {
		if !isInteger(id) {
			return fmt.Errorf("For input string: %q", id)
		}
		brokers = append(brokers, int32(bound(id, 0)))
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	known, err := admin.Brokers(ctx, cl)
	if err != nil {
		return err
	}
	running := known.IDs()
	if absent := slices.DeleteFunc(slices.Clone(brokers), func(id int32) bool { return slices.Contains(running, id) }); len(absent) > 0 {
		return fmt.Errorf("ERROR: The given brokers do not exist from --broker-list: %s. Current existent brokers: %s", human.Join(absent, ","), human.Join(running, ","))
	}
	c.printf("Querying brokers for log directories information\n")
	dirs, err := logdir.Describe(ctx, cl, brokers, commaList(c.value("topic-list")))
	if err != nil && len(dirs) == 0 {
		return inJava(err)
	}
	return errors.Join(inJava(err), printLogDirs(c, dirs))
}

// printLogDirs returns the errors of the directories that have failed.
func printLogDirs(c *call, dirs []logdir.Dir) error {
	out := logDirsJSON{Brokers: []brokerJSON{}, Version: 1}
	var answered []int32
	var failed []error
	for i := range dirs {
		d := &dirs[i]
		if i == 0 || dirs[i-1].Broker != d.Broker {
			out.Brokers, answered = append(out.Brokers, brokerJSON{Broker: d.Broker}), append(answered, d.Broker)
		}
		dir := logDirJSON{Partitions: []replicaJSON{}, LogDir: d.Path}
		if k, ok := errors.AsType[*kerr.Error](d.Err); ok {
			dir.Error = new(exceptionClass(k))
			failed = append(failed, tolerate(fmt.Errorf("broker %d: directory %s: %s", d.Broker, d.Path, exception(k, ""))))
		}
		for _, r := range d.Replicas {
			dir.Partitions = append(dir.Partitions, replicaJSON{fmt.Sprintf("%s-%d", r.Topic, r.Partition), r.Bytes, r.Lag, r.Future})
		}
		b := &out.Brokers[len(out.Brokers)-1]
		b.LogDirs = append(b.LogDirs, dir)
	}
	c.printf("Received log directory information from brokers %s\n", human.Join(answered, ","))
	return errors.Join(append(failed, command.JSON(c.out, []logDirsJSON{out}))...)
}
