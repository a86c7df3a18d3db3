package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

func TestReassignPartitionsScript(t *testing.T) {
	t.Parallel()
	m := startMoveTest(t, rig.Options{Nodes: 2, LogDirs: 2})
	m.createLarge("a", 1)
	file := filepath.Join(t.TempDir(), "plan.json")
	run := func(options, json string) outcome {
		m.Must(os.WriteFile(file, []byte("\ufeff"+json+"\r\n\r\n"), 0o600))
		if strings.Contains(options, "--generate") {
			return m.run("kafka-reassign-partitions.sh "+options, "--topics-to-move-json-file", file)
		}
		return m.run("kafka-reassign-partitions.sh "+options, "--reassignment-json-file", file)
	}
	const plan = `{"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[2],"log_dirs":["any"]}]}`
	if got := run("--generate --broker-list 2", `{"topics":[{"topic":"a"}]}`).want(0, `^Current partition replica assignment\n.*"replicas":\[1\],"log_dirs":\["/`, `^$`); !strings.HasSuffix(got.stdout, "configuration\n"+plan+"\n") {
		t.Errorf("the proposal is %s", got.stdout)
	}
	run("--execute", strings.Replace(plan, "[2]", "[7]", 1)).want(1, `^Error: Unknown broker id 7\n$`, `^$`)
	run("--execute --disallow-replication-factor-change", `{"partitions":[{"topic":"a","partition":0,"replicas":[1,2]}]}`).want(1, `Error reassigning partition\(s\):\na-0: The replication factor is changed`, `^$`)
	run("--list", plan).want(1, `^$`, `can't be used with action "\[list\]"`)

	run("--execute --throttle 1000", plan).want(0, `set to 1000 B/s\nSuccessfully started partition reassignment for a-0\n$`, `^$`)
	m.wantThrottles(`^(\d \w+.rate=1000\n){4}a follower.replicas=0:2\na leader.replicas=0:1\n$`)
	m.run("kafka-reassign-partitions.sh --list").want(0, `^Current partition reassignments:\na-0: replicas: 2,1. adding: 2. removing: 1.\n$`, `^$`)
	run("--execute", plan).want(1, `^Cannot execute because there is an existing`, `^$`)
	run("--verify", plan).want(0, `^Status of partition reassignment:\nReassignment of partition a-0 is still in progress.\n\n$`, `^$`)
	run("--cancel", plan).want(0, `^Successfully cancelled partition reassignment for: a-0\n.*Clearing broker-level throttles on brokers 1,2\n`, `^$`)
	m.wantThrottles(`^$`)

	dirs, err := kadm.NewClient(m.cl).DescribeBrokerLogDirs(t.Context(), 1, nil)
	m.Must(err)
	sorted := dirs.Sorted()
	empty := sorted[slices.IndexFunc(sorted, func(d kadm.DescribedLogDir) bool { return d.Topics["a"] == nil })].Dir
	both := fmt.Sprintf(`{"partitions":[{"topic":"a","partition":0,"replicas":[1,2],"log_dirs":[%q,"any"]}]}`, empty)
	run("--execute --throttle 900000000 --replica-alter-log-dirs-throttle 900000000", both).want(0, `Successfully started moving log directory to .* for replica a-0 with broker 1 \n$`, `^$`)
	m.awaitMoving("[]")
	m.await("the move to another directory", func(context.Context) error {
		if got := run("--verify --preserve-throttles", both); !strings.HasSuffix(got.stdout, "a-0 is completed.\nReassignment of replica a-0-1 completed successfully.\n") {
			return errors.New(got.stdout)
		}
		return nil
	})
	m.wantThrottles(`io.max.bytes.per.second=900000000`)
	m.proxy.Inject(faultproxy.Fault{Key: kmsg.IncrementalAlterConfigs, Name: "2", Error: kerr.UnknownServerError})
	run("--verify", both).want(1, `Clearing topic-level throttles on topic a\nError: broker 2: .*UNKNOWN_SERVER_ERROR`, `^$`)
	m.wantThrottles(`^$`)
}
