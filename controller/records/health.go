package records

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// HealthReport is the part of a heartbeat from which the controller finds impaired brokers.
type HealthReport struct {
	IntervalMs int64 `json:"intervalMs"` // the time after which the next heartbeat is due
	// Unreachable has the brokers to which the sender cannot connect, with their broker epochs.
	Unreachable map[ids.NodeID]int64 `json:"unreachable,omitempty"`
	// Pending has the brokers whose answer is late, but not yet for long enough. It also has each newly unfenced broker until the
	// sender has connected to it.
	Pending map[ids.NodeID]int64 `json:"pending,omitempty"`
	// Checked is the metadata offset up to which Pending has the unfenced brokers. It is 0 if the sender does not connect to them.
	Checked int64 `json:"checked,omitempty"`
}

// Impairment describes a broker that sends heartbeats, but delays or stops the writes of its partitions.
type Impairment struct {
	Broker          ids.NodeID   `json:"broker"`
	Stalls          bool         `json:"stalls,omitempty"`
	UnreachableFrom []ids.NodeID `json:"unreachableFrom,omitempty"`
	CannotReach     []ids.NodeID `json:"cannotReach,omitempty"`
	// Awaited has the brokers that have not connected to this one since it was unfenced. An entry with this field is no
	// impairment: it ends the response to that broker's own heartbeat, if its report has the field Checked.
	Awaited []ids.NodeID `json:"awaited,omitempty"`
}

// CutAwaited separates the impairments in the response to a heartbeat from Impairment.Awaited.
func CutAwaited(all []Impairment) (_ []Impairment, awaited []ids.NodeID) {
	if last := len(all) - 1; last >= 0 && len(all[last].Awaited) > 0 {
		return all[:last], all[last].Awaited
	}
	return all, nil
}

// Problem returns the main reason, for a person.
func (i Impairment) Problem() string {
	switch {
	case i.Stalls:
		return "it stalls most of the time"
	case len(i.UnreachableFrom) >= len(i.CannotReach):
		return fmt.Sprintf("the brokers %v cannot connect to it", i.UnreachableFrom)
	}
	return fmt.Sprintf("it cannot connect to the brokers %v", i.CannotReach)
}

// Cure returns what an operator should do.
func (i Impairment) Cure() string {
	if i.Stalls {
		return "Check its CPU limit, its swapping and its network, or stop it"
	}
	return "Check the firewalls, advertised.listeners and the certificates of these brokers"
}

// SetHealth sets extensions.HealthTag.
func SetHealth[T HealthReport | []Impairment](tags *kmsg.Tags, value T) {
	data, _ := json.Marshal(value) // these types cause no error
	tags.Set(extensions.HealthTag, data)
}

// HealthIn returns the value of extensions.HealthTag, and whether the field exists. A malformed field has the zero value.
func HealthIn[T HealthReport | []Impairment](tags *kmsg.Tags) (value T, found bool) {
	tags.Each(func(tag uint32, data []byte) {
		if tag != extensions.HealthTag {
			return
		}
		var decoded T
		if found = true; json.Unmarshal(data, &decoded) == nil {
			value = decoded
		}
	})
	return value, found
}
