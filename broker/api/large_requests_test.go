package api

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// manyElements is the number of topics, partitions or keys in a large request.
const manyElements = 30_000

// checkAllocations sends req twice, and checks how much memory the process allocates per element for the second
// request. The CPU time of a large request depends mostly on this memory.
func checkAllocations(t *testing.T, nc net.Conn, req kmsg.Request, maxBytes, maxObjects float64) {
	t.Helper()
	defer nc.Close()
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		maxBytes *= 2 // with the race detector, slices.Grow and kmsg allocate each slice twice
	}
	encoded := frame.AppendRequest(nil, req, 1, "test")
	var before, after runtime.MemStats
	for range 2 {
		runtime.ReadMemStats(&before)
		var size uint32
		_, err := nc.Write(encoded)
		if err == nil {
			err = binary.Read(nc, binary.BigEndian, &size)
		}
		if err == nil {
			_, err = io.CopyN(io.Discard, nc, int64(size))
		}
		if err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
	}
	bytes, objects := float64(after.TotalAlloc-before.TotalAlloc)/manyElements, float64(after.Mallocs-before.Mallocs)/manyElements
	if t.Logf("%.0f bytes in %.2f objects per element", bytes, objects); bytes > maxBytes || objects > maxObjects {
		t.Errorf("want at most %.0f bytes in %.2f objects", maxBytes, maxObjects)
	}
}

func dialAdminWorld(t *testing.T) net.Conn {
	t.Helper()
	nc, err := newAdminWorld(t, threeBrokers()...).dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return nc
}

func TestAllocationsOfMetadataByName(t *testing.T) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 4
	for i := range manyElements {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: kmsg.StringPtr(fmt.Sprint("no-such-topic-", i))})
	}
	checkAllocations(t, dialAdminWorld(t), req, 200, 2.1) // kmsg allocates the name and the pointer to it
}

func TestAllocationsOfMetadataByID(t *testing.T) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	for i := range manyElements {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{TopicID: [16]byte{byte(i), byte(i >> 8), 1}})
	}
	checkAllocations(t, dialAdminWorld(t), req, 150, 0.1)
}

func TestAllocationsOfIncrementalAlterConfigs(t *testing.T) {
	loggers := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1"}
	for i := range manyElements {
		loggers.Configs = append(loggers.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: fmt.Sprint(i)})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, loggers)
	checkAllocations(t, dialAdminWorld(t), req, 80, 1.1) // kmsg allocates the name
}

func TestAllocationsOfFetch(t *testing.T) {
	n := newDataNode(t)
	n.topic("t", 1)
	offsets := map[int32]int64{}
	for i := range int32(manyElements) {
		offsets[i] = 0
	}
	nc, err := net.Dial("tcp", n.addr)
	if err != nil {
		t.Fatal(err)
	}
	checkAllocations(t, nc, fetchRequest(12, "t", offsets), 400, 0.1)
}
