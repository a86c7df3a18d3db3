package api

import (
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// groupOperations returns the authorized operations on a group when no authorizer is configured. If
// there is an authorizer, permissions.go sets the operations.
func groupOperations() int32 {
	var all access
	return all.operations(groupType, "")
}

// Groups is the group coordinator.
type Groups interface {
	// PartitionOf is the partition of __consumer_offsets that holds the group.
	PartitionOf(group string) int32
	JoinGroup(groupcoord.Caller, *kmsg.JoinGroupRequest, func(*kmsg.JoinGroupResponse))
	SyncGroup(*kmsg.SyncGroupRequest, func(*kmsg.SyncGroupResponse))
	Heartbeat(*kmsg.HeartbeatRequest, func(*kmsg.HeartbeatResponse))
	LeaveGroup(*kmsg.LeaveGroupRequest, func(*kmsg.LeaveGroupResponse))
	DescribeGroups(*kmsg.DescribeGroupsRequest, func(*kmsg.DescribeGroupsResponse))
	ListGroups(*kmsg.ListGroupsRequest, func(*kmsg.ListGroupsResponse))
	DeleteGroups(*kmsg.DeleteGroupsRequest, func(*kmsg.DeleteGroupsResponse))
	CommitOffsets(fair.Admission, *kmsg.OffsetCommitRequest, runtime.Outbox, func(*kmsg.OffsetCommitResponse))
	OffsetFetch(*kmsg.OffsetFetchRequest, func(*kmsg.OffsetFetchResponse))
	OffsetDelete(*kmsg.OffsetDeleteRequest, func(*kmsg.OffsetDeleteResponse))
	ConsumerGroupHeartbeat(groupcoord.Caller, *kmsg.ConsumerGroupHeartbeatRequest, func(*kmsg.ConsumerGroupHeartbeatResponse))
	ConsumerGroupDescribe(*kmsg.ConsumerGroupDescribeRequest, func(*kmsg.ConsumerGroupDescribeResponse))
	ShareGroupHeartbeat(groupcoord.Caller, *kmsg.ShareGroupHeartbeatRequest, func(*kmsg.ShareGroupHeartbeatResponse))
	ShareGroupDescribe(*kmsg.ShareGroupDescribeRequest, func(*kmsg.ShareGroupDescribeResponse))
	ShareWorkers(*extensions.Workers, func(gone []string))
	DescribeShareGroupOffsets(*kmsg.DescribeShareGroupOffsetsRequest, func(*kmsg.DescribeShareGroupOffsetsResponse))
	AlterShareGroupOffsets(*kmsg.AlterShareGroupOffsetsRequest, func(*kmsg.AlterShareGroupOffsetsResponse))
	DeleteShareGroupOffsets(*kmsg.DeleteShareGroupOffsetsRequest, func(*kmsg.DeleteShareGroupOffsetsResponse))
	// ServesStreams reports whether streams groups are enabled.
	ServesStreams() bool
	// StreamsGroupHeartbeat replies with the response, and with the internal topics that do not exist.
	StreamsGroupHeartbeat(groupcoord.Caller, *kmsg.StreamsGroupHeartbeatRequest, func(*kmsg.StreamsGroupHeartbeatResponse, []kmsg.CreateTopicsRequestTopic))
	StreamsGroupDescribe(*kmsg.StreamsGroupDescribeRequest, func(*kmsg.StreamsGroupDescribeResponse))
	StreamsGroupTopologyDescriptionUpdate(*kmsg.StreamsGroupTopologyDescriptionUpdateRequest, func(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse))
}

// caller returns the client id and host of a request, which the coordinator stores.
func caller(c *conn.Call) groupcoord.Caller {
	return groupcoord.Caller{ClientID: c.Header.ClientID, Host: javaHost(c.Conn.RemoteAddr()), Connection: c.Conn.Number(), Admit: admission(c)}
}

// javaHost formats an address as Java does, because Kafka stores and displays the
// hosts of members in that form: a leading slash, and IPv6 without "::".
func javaHost(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return "/" + a.String()
	}
	ip, ok := netip.AddrFromSlice(tcp.IP)
	if !ok {
		return "/" + tcp.IP.String()
	}
	ip = ip.Unmap()
	if ip.Is4() {
		return "/" + ip.String()
	}
	b := ip.As16()
	words := make([]string, 8)
	for i := range words {
		words[i] = strconv.FormatUint(uint64(b[2*i])<<8|uint64(b[2*i+1]), 16)
	}
	text := "/" + strings.Join(words, ":")
	if tcp.Zone != "" {
		text += "%" + tcp.Zone
	}
	return text
}
