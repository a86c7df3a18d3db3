package scripts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

var deleteRecords = Script{name: "kafka-delete-records", summary: "This tool helps to delete records of the given partitions down to the specified offset.", run: runDeleteRecords, options: append([]option{
	{name: "offset-json-file", arg: "file", help: `REQUIRED: {"partitions": [{"topic": "orders", "partition": 1, "offset": 100}], "version": 1}`},
}, connection...)}

func runDeleteRecords(ctx context.Context, c *call) error {
	if err := c.require("bootstrap-server", "offset-json-file"); err != nil {
		return err
	}
	wanted, err := readPartitions(c.value("offset-json-file"), true)
	if err != nil {
		return err
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	fmt.Fprintln(c.out, "Executing records delete operation")
	before := map[ids.TopicPartition]int64{}
	wanted.Each(func(o kadm.Offset) { before[ids.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o.At })
	deleted, err := topic.DeleteRecords(ctx, cl, before)
	if err != nil {
		return errors.New(exception(err, ""))
	}
	fmt.Fprintln(c.out, "Records delete operation completed:")
	for _, p := range slices.SortedFunc(maps.Keys(deleted), ids.TopicPartition.Compare) {
		if d := deleted[p]; d.Err != nil {
			c.printf("partition: %s\terror: %s\n", p.String(), exception(d.Err, ""))
		} else {
			c.printf("partition: %s\tlow_watermark: %d\n", p.String(), d.Offset)
		}
	}
	return nil
}
