package config

import (
	"strconv"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// memoryShares lists the buffers whose default sizes are too large for a node with little memory. A buffer gets at
// most 1/divisor of the memory, but at least `least` bytes, which is enough for a batch of the default size.
var memoryShares = []struct {
	key            prop.Any
	divisor, least int64
}{
	{prop.SocketRequestMaxBytes, 4, 4 << 20},
	{prop.LogCleanerDedupeBufferSize, 8, 4 << 20},
	{prop.ReplicaFetchResponseMaxBytes, 64, 1 << 20},
	{prop.GregorRemoteStorageCacheBytes, 8, 16 << 20},
}

// FitInto sizes the node's buffers for the given amount of memory, in bytes. It changes no property that is set.
// It returns the properties that it has lowered, as key=value.
func (n *Node) FitInto(memory int64) (lowered []string, err error) {
	n.SizeBudgets(memory)
	props := n.Values.Props()
	for _, s := range memoryShares {
		if s.key == prop.GregorRemoteStorageCacheBytes && !n.Values.HasRemoteStore() {
			continue
		}
		def, _ := configs.Lookup(configs.Broker, s.key.Name())
		usual, err := strconv.ParseInt(*def.Default, 10, 64)
		if err != nil {
			return nil, err
		}
		if size := max(memory/s.divisor, s.least); size < usual && !n.Values.IsSet(s.key) {
			props[s.key.Name()] = strconv.FormatInt(size, 10)
			lowered = append(lowered, s.key.Name()+"="+props[s.key.Name()])
		}
	}
	if len(lowered) > 0 {
		var v *configs.Values
		v, err = configs.Resolve(props)
		n.Values = v.In(n.Values.Environment())
	}
	return lowered, err
}

// SizeBudgets is the part of FitInto that changes no property.
func (n *Node) SizeBudgets(memory int64) {
	n.Memory = memory
	n.OldPageBytes = memory / 8
	if !n.Values.IsSet(prop.QueuedMaxRequestBytes) {
		n.RequestBytes = memory / 8
	}
	n.SessionBytes = memory / 16
	n.LargeBatchBytes = memory / 4 // as the largest request, so that no record is refused only for its compression
	// Tables stay full for days, so they must leave about half of Go's memory limit to requests and to the collector.
	n.TableLimits = fair.Limits{Together: memory / 3, Each: memory / 10}
}

// ReplyBytes returns the memory for the replies that clients have not read yet; 0 = no limit.
func (n *Node) ReplyBytes() int64 {
	if n.RequestBytes <= 0 {
		return 0
	}
	return max(n.RequestBytes/2, 4<<20)
}
