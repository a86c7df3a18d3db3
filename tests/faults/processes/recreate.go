package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// recreatedTopic is deleted and created again. It has one partition.
const recreatedTopic = "chaos-recreated"

// recreate deletes a topic while a node is down, and creates another topic with the same name. The node returns with
// the records of the deleted topic. No replica of the new topic may contain them.
func (s *strike) recreate() error {
	c, victim := s.cluster, s.servers[s.victim]
	if err := victim.Kill(); err != nil {
		return err
	}
	p := history.Partition{Name: recreatedTopic + "-0"}
	err := c.replaceTopic()
	if err == nil {
		err = load.Await(healing, "records in the new topic", func(ctx context.Context) error { return c.fill(ctx, &p) })
	}
	if err = errors.Join(err, victim.Start()); err == nil {
		err = c.inSync()
	}
	if err == nil {
		err = c.readLogs(&p, 0)
	}
	for _, v := range p.Check() {
		err = errors.Join(err, errors.New(v.String()))
	}
	return err
}

// replaceTopic deletes recreatedTopic and creates it again. It names the deleted topic by its id, so that a delayed
// request cannot delete the new topic.
func (c *cluster) replaceTopic() error {
	var old kadm.TopicDetail
	err := load.Await(healing, "the id of "+recreatedTopic, func(ctx context.Context) error {
		topics, err := c.admin.ListTopics(ctx, recreatedTopic)
		old = topics[recreatedTopic]
		return errors.Join(err, old.Err)
	})
	if err != nil {
		return err
	}
	req, t := kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewDeleteTopicsRequestTopic()
	t.TopicID = old.ID
	req.Topics = append(req.Topics, t)
	err = load.Await(healing, "delete "+recreatedTopic, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); !errors.Is(err, kerr.UnknownTopicID) { // the response to an earlier attempt was lost
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.createTopic(recreatedTopic, 1, nil)
}

// fill writes some records with a new client, which does not know the deleted topic, and adds them to the history.
func (c *cluster) fill(ctx context.Context, p *history.Partition) error {
	cl, err := c.connect(c.seeds())
	if err != nil {
		return err
	}
	defer cl.Close()
	for range 50 {
		at := time.Now()
		s := history.Send{Value: history.Value{Producer: 1, N: at.UnixNano()}, Invoked: at.UnixMicro(), AcksAll: true, Idempotent: true}
		r := &kgo.Record{Topic: recreatedTopic, Timestamp: at, Value: []byte(payload(s.Value))}
		s.Content = seenByClient(r).Content
		err := cl.ProduceSync(ctx, r).FirstErr()
		if s.Completed = time.Now().UnixMicro(); err == nil {
			s.Outcome, s.Offset = history.OK, r.Offset
		}
		p.Sends = append(p.Sends, s)
		if err != nil {
			return fmt.Errorf("produce to %s: %w", recreatedTopic, err)
		}
	}
	return nil
}
