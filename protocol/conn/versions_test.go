package conn

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// olderNode returns a connection to a node that knows ApiVersions up to the given version. It stores the version of each request.
func olderNode(t *testing.T, apiVersions int16, received *int16) net.Conn {
	near, far := net.Pipe()
	t.Cleanup(func() { far.Close() })
	go func() {
		for raw, err := readResponse(far); err == nil; raw, err = readResponse(far) {
			*received = int16(binary.BigEndian.Uint16(raw[2:]))
			resp, out := kmsg.ResponseForKey(int16(binary.BigEndian.Uint16(raw))), raw[:8]
			resp.SetVersion(*received)
			if r, ok := resp.(*kmsg.ApiVersionsResponse); !ok {
				out = append(out, 0) // the tags of the header
			} else if r.Version > apiVersions {
				r.Version, r.ErrorCode = 0, kerr.UnsupportedVersion.Code
			} else {
				r.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: 1, MaxVersion: 13}, {ApiKey: 2, MaxVersion: 9}, {ApiKey: 24, MaxVersion: 3},
					{ApiKey: 27, MaxVersion: 1}, {ApiKey: 62, MinVersion: 5, MaxVersion: 6}, {ApiKey: 63, MaxVersion: 1}}
			}
			out = resp.AppendTo(out)
			binary.BigEndian.PutUint32(out, uint32(len(out)-4))
			far.Write(out)
		}
	}()
	return near
}

func TestVersionsAreNegotiated(t *testing.T) {
	var received int16
	c, err := DialNode(t.Context(), func(context.Context) (net.Conn, error) { return olderNode(t, 4, &received), nil }, "test")
	x, exchangeErr := NewNodeExchange(t.Context(), olderNode(t, 3, &received), "test")
	if err != nil || exchangeErr != nil || extensions.Supports(c.Versions().Peer, extensions.GregorPeer) {
		t.Fatal(err, exchangeErr)
	}
	offsets := func(timestamp int64) kmsg.Request {
		return &kmsg.ListOffsetsRequest{Version: 11, Topics: []kmsg.ListOffsetsRequestTopic{{Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp}}}}}
	}
	fetch := func(replica int32) kmsg.Request {
		return &kmsg.FetchRequest{Version: 17, ReplicaState: kmsg.FetchRequestReplicaState{ID: replica}}
	}
	const notSent = -1
	for _, do := range []func(context.Context, kmsg.Request) (kmsg.Response, error){c.Do, x.Do} {
		for req, want := range map[kmsg.Request]int16{
			&kmsg.WriteTxnMarkersRequest{Version: 2}: 1, &kmsg.BrokerHeartbeatRequest{}: 0, offsets(-4): 9, fetch(-1): 13,
			offsets(-6): notSent, fetch(2): notSent, &kmsg.AddPartitionsToTxnRequest{Version: 5}: notSent,
			&kmsg.BrokerRegistrationRequest{Version: 4}: notSent, &kmsg.AllocateProducerIDsRequest{}: notSent,
		} {
			received = notSent
			if _, err := do(t.Context(), req); received != want || (want == notSent) != errors.Is(err, kerr.UnsupportedVersion) || want != notSent && err != nil {
				t.Errorf("%T arrived in version %d, want %d: %v", req, received, want, err)
			}
		}
	}
}

func TestFailedNegotiationClosesTheConnection(t *testing.T) {
	nc := olderNode(t, -1, new(int16))
	if _, err := DialNode(t.Context(), func(context.Context) (net.Conn, error) { return nc, nil }, "test"); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("got %v", err)
	}
	if _, err := nc.Write([]byte{0}); err == nil {
		t.Error("the connection is still open")
	}
}
