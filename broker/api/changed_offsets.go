package api

import (
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetsLimit is the maximum time for which a change waits until the group's coordinator has returned the old
// offsets for the audit log.
const offsetsLimit = 5 * time.Second

// oldOffsets returns the offsets that a request for groups deletes or changes, by group and partition. It returns nil
// for other requests, and if the coordinator does not answer in time.
func (s *Server) oldOffsets(c *conn.Call, req kmsg.Request) any {
	answer := make(chan map[string]int64, 1)
	switch r := req.(type) {
	case *kmsg.DeleteGroupsRequest:
		s.committedOffsets(r.Groups, answer)
	case *kmsg.OffsetCommitRequest:
		s.committedOffsets([]string{r.Group}, answer)
	case *kmsg.OffsetDeleteRequest:
		s.committedOffsets([]string{r.Group}, answer)
	case *kmsg.AlterShareGroupOffsetsRequest:
		s.shareOffsets(r.GroupID, answer)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		s.shareOffsets(r.GroupID, answer)
	default:
		return nil
	}
	c.Conn.Yield()
	select {
	case old := <-answer:
		return old
	case <-time.After(offsetsLimit):
		return nil
	}
}

func (s *Server) committedOffsets(groups []string, answer chan<- map[string]int64) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = 8
	for _, name := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = name // without topics, the response has all offsets of the group
		req.Groups = append(req.Groups, g)
	}
	s.groups.OffsetFetch(req, func(resp *kmsg.OffsetFetchResponse) {
		old := map[string]int64{}
		for _, g := range resp.Groups {
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					old[offsetName(g.Group, t.Topic, p.Partition)] = p.Offset
				}
			}
		}
		answer <- old
	})
}

func (s *Server) shareOffsets(group string, answer chan<- map[string]int64) {
	req, g := kmsg.NewPtrDescribeShareGroupOffsetsRequest(), kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	g.GroupID = group
	req.Groups = append(req.Groups, g)
	s.groups.DescribeShareGroupOffsets(req, func(resp *kmsg.DescribeShareGroupOffsetsResponse) {
		old := map[string]int64{}
		for _, g := range resp.Groups {
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 { // otherwise the start offset is not set
						old[offsetName(g.GroupID, t.Topic, p.Partition)] = p.StartOffset
					}
				}
			}
		}
		answer <- old
	})
}

func offsetName(group, topic string, partition int32) string {
	return fmt.Sprintf("%s %v", group, ids.TopicPartition{Topic: topic, Partition: partition})
}
