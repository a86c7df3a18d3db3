//go:build synctests

package integration

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// factOperations are the columns of the crossings. Each returns the cluster and the topics that the user works with afterwards.
var factOperations = map[string]struct {
	options rig.Options // of the cluster that gets the facts
	run     func(*factsCluster) *factsCluster
}{
	"rename":              {run: (*factsCluster).rename},
	"copy":                {run: (*factsCluster).copyTopics},
	"delete and undelete": {run: (*factsCluster).deleteAndUndelete},
	"re-create":           {run: (*factsCluster).recreate},
	"move":                {run: (*factsCluster).moveLeaders},
	"mirror and promote":  {run: (*factsCluster).mirrorAndPromote},
	"backup and restore":  {run: (*factsCluster).backUpAndRestore},
	"export and apply":    {run: (*factsCluster).exportAndApply},
	"a revoked ACL": {
		options: rig.Options{
			Users: []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}},
			ACLs: []rig.ACL{{User: "app", Operation: "read", Resource: "topic", Name: "jobs"},
				{User: "app", Operation: "read", Resource: "group", Name: "workers"}},
		},
		run: (*factsCluster).revokeRead,
	},
	"a topic rule": {
		options: rig.Options{Properties: map[string]string{"gregor.topic.rules.settings": "retention.ms=3600000..604800000"}},
		run:     func(c *factsCluster) *factsCluster { return c },
	},
	"a node of Apache Kafka": {run: (*factsCluster).registerApacheKafka},
}

func (c *factsCluster) topics() []*string {
	return []*string{&c.jobs, &c.letters, &c.tasks, &c.failedTasks, &c.events}
}

func (c *factsCluster) startOther() *factsCluster {
	other := startForFacts(c.T.(*testing.T), c.folder, rig.Options{})
	other.other = c.site
	return other
}

// rename follows the command's note about the dead-letter topic.
func (c *factsCluster) rename() *factsCluster {
	for _, name := range c.topics() {
		c.topic("rename "+*name+" new."+*name+" --execute", 0, `renamed to`)
		*name = "new." + *name
	}
	c.run("config set group workers errors.deadletterqueue.topic.name="+c.letters, 0, ``)
	c.run("config set group steered errors.deadletterqueue.topic.name="+c.failedTasks, 0, ``)
	return c
}

func (c *factsCluster) copyTopics() *factsCluster {
	for _, name := range c.topics() {
		c.topic("copy "+*name+" new."+*name, 0, `copied`)
		*name = "new." + *name
	}
	return c
}

func (c *factsCluster) deleteAndUndelete() *factsCluster {
	for _, name := range c.topics() {
		c.topic("delete "+*name+" --execute", 0, ``)
	}
	time.Sleep(5 * time.Second)
	for _, name := range c.topics() {
		c.topic("undelete "+*name+" --execute", 0, `undeleted`)
	}
	return c
}

func (c *factsCluster) recreate() *factsCluster {
	c.topic("delete jobs tasks events --execute", 0, ``)
	time.Sleep(5 * time.Second)
	c.topic("create jobs tasks "+weekOfRetention, 0, ``)
	c.topic("create events --partitions 2 "+weekOfRetention, 0, ``)
	c.Client = c.NewClient() // the former one remembers the ids of the topics
	return c.fill()
}

// moveLeaders replaces the leader of each partition by the broker that has had no replica.
func (c *factsCluster) moveLeaders() *factsCluster {
	found, err := c.Admin.Metadata(c.Ctx, c.jobs, c.letters, c.tasks, c.failedTasks, c.events)
	c.Must(err)
	var moves kadm.AlterPartitionAssignmentsReq
	found.Topics.EachPartition(func(p kadm.PartitionDetail) {
		spare := slices.DeleteFunc([]int32{1, 2, 3, 4}, func(id int32) bool { return slices.Contains(p.Replicas, id) })
		followers := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == p.Leader })
		moves.Assign(p.Topic, p.Partition, slices.Concat(spare, followers))
	})
	results, err := c.Admin.AlterPartitionAssignments(c.Ctx, moves)
	c.Must(err)
	c.Must(results.Error())
	c.Until("the moves have ended", func() bool {
		running, err := c.Admin.ListPartitionReassignments(c.Ctx, found.Topics.TopicsSet())
		return err == nil && len(running) == 0
	})
	time.Sleep(5 * time.Second)
	return c
}

func (c *factsCluster) mirrorAndPromote() *factsCluster {
	standby := c.startOther()
	_, stop := standby.follow("")
	time.Sleep(15 * time.Second)
	standby.mirror("promote --source other --execute", 0, `promoted`)
	stop()
	return standby
}

func (c *factsCluster) backUpAndRestore() *factsCluster {
	c.run("backup --execute", 0, ``)
	other := c.startOther()
	other.run("restore --execute", 0, `restored`)
	return other
}

func (c *factsCluster) exportAndApply() *factsCluster {
	exported, err := c.CommandAt(1, cli.ExportCommand())
	c.Must(err)
	file := filepath.Join(c.T.TempDir(), "cluster.yaml")
	c.Must(os.WriteFile(file, []byte(exported), 0o600))
	other := c.startOther()
	if out, err := other.CommandAt(1, cli.ApplyCommand(), file, "--execute"); err != nil {
		c.T.Fatalf("%v\n%s\nThe file:\n%s", err, out, exported)
	}
	return other.fill()
}

func (c *factsCluster) revokeRead() *factsCluster {
	c.run("acl remove User:app read --topic jobs --execute", 0, ``)
	return c
}

// registerApacheKafka registers a broker without gregor's incarnation id and features.
func (c *factsCluster) registerApacheKafka() *factsCluster {
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(c.Ctx, c.Client)
	c.Must(err)
	cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(c.Ctx, c.Client)
	c.Must(err)
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.ClusterID, req.IncarnationID, req.LogDirs = 7, cluster.ClusterID, [16]byte{1, 6: 0x40}, [][16]byte{{7}}
	for _, f := range versions.SupportedFeatures {
		if !strings.HasPrefix(f.Name, "gregor.") {
			req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.MinVersion, MaxSupportedVersion: f.MaxVersion})
		}
	}
	const controller = 5 // it follows the brokers
	resp, err := req.RequestWith(c.Ctx, c.NewClient(kgo.SeedBrokers(c.Addresses(controller).Controller)).SeedBrokers()[0])
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.ErrorCode))
	c.topic("rename events other", 1, `Node 7 is Apache Kafka`)
	return c
}
