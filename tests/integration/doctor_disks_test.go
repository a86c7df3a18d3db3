package integration

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/careless"
	"github.com/gregorbroker/gregor/tools/cli"
)

// The producer goes on while the operator follows the advice.
func TestDoctorsAdviceFreesADiskWithinAMinute(t *testing.T) {
	for name, test := range map[string]struct {
		segmentBytes, state string
		small               []int
		diskBytes           int64
	}{
		"one segment, all full":    {"1073741824", "disk-full", []int{1, 2, 3}, 9e6},
		"one segment, a follower":  {"1073741824", "disk-full", []int{2}, 9e6},
		"one segment, nearly full": {"1073741824", "disk-nearly-full", []int{1}, 10.3e6},
		"many segments":            {"1048576", "disk-full", []int{1, 2, 3}, 9e6},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := rig.Start(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "small"}}, Properties: map[string]string{
					"log.retention.check.interval.ms": "300000", "log.segment.delete.delay.ms": "60000"}})
				c.CreateTopic("logs", map[string]string{"segment.bytes": test.segmentBytes, "min.insync.replicas": "2"}, []int32{1, 2, 3})
				write := func(ctx context.Context, bytes int) error {
					return c.Client.ProduceSync(ctx, &kgo.Record{Topic: "logs", Value: make([]byte, bytes)}).FirstErr()
				}
				for range 16 {
					c.Must(write(c.Ctx, 500_000))
				}
				list, err := c.CommandAt(1, cli.TopicCommand(), "list")
				if !regexp.MustCompile(`logs .* 24(\.0)? ?MB\nsmall .* 0 ?B\n`).MatchString(list) {
					t.Errorf("%v:\n%s", err, list)
				}
				for _, id := range test.small {
					c.Must(c.ResizeDisk(rig.Disk{Node: id, LogDir: 1}, test.diskBytes))
				}
				startCareless(c, "app", func(ctx context.Context, _ *careless.Application, _ int64) error {
					return write(ctx, 100)
				}, 200*time.Millisecond)
				time.Sleep(3 * time.Second)
				out := awaitDoctorText(c, `topic logs takes 8.*\[`+test.state)
				began := time.Now()
				runAdvice(c, out, cli.ConfigCommand(), "set")
				if strings.HasPrefix(name, "one segment") {
					runAdvice(c, out, cli.TopicCommand(), "empty")
				}
				awaitDoctorText(c, "Nothing is wrong")
				c.Must(write(c.Ctx, 500_000))
				if took := time.Since(began); took >= time.Minute {
					t.Errorf("the fix took %v", took)
				}
			})
		})
	}
}

func TestDoctorChecksTheDisksAndStoresOfControllers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		store := map[string]string{"gregor.remote.storage.url": "file://" + t.TempDir(),
			"rlmm.config.remote.log.metadata.topic.num.partitions": "1"}
		c := rig.Start(t, rig.Options{Nodes: 1, Controllers: 3, NodeProperties: map[int]map[string]string{1: store, 2: store, 3: store}})
		c.Stop(4)
		c.CreateTopic("t", map[string]string{"remote.storage.enable": "true"}, []int32{1})
		c.Restart(4)
		awaitDoctorText(c, `controller 4: it has no remote storage.*\[no-store]`)
		c.Must(c.SetDiskFault(rig.Disk{Node: 4, LogDir: cluster.MetadataDir}, faultdisk.Fault{Full: true}))
		awaitDoctorText(c, `controller 4: the disk of its metadata log .*\[disk-full]`)
	})
}

func TestControllerWithoutAQuorumIsNotReady(t *testing.T) {
	for survivor := 2; survivor <= 4; survivor++ { // one of them leads
		t.Run(fmt.Sprint(survivor), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := rig.Start(t, rig.Options{Nodes: 1, Controllers: 3, Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"}})
				isReady := func(id int) bool {
					page, _ := c.Page(id, "/readyz")
					return strings.HasPrefix(page, "ok")
				}
				stays := func(want bool) {
					c.Until(fmt.Sprint("ready is ", want), func() bool { return isReady(survivor) == want })
					for range 40 {
						time.Sleep(250 * time.Millisecond)
						if isReady(survivor) != want {
							t.Fatalf("ready is no longer %v", want)
						}
					}
				}
				stays(true)
				a, b := 2+(survivor-1)%3, 2+survivor%3
				down := []string{c.Addresses(a).Controller, c.Addresses(b).Controller}
				slices.Sort(down)
				c.Kill(a, b)
				stays(false)
				awaitDoctorText(c, "no controller answers at "+strings.Join(down, ", ")+`\. `)
				c.Restart(a, b)
				stays(true)
			})
		})
	}
}
