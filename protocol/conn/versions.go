package conn

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Versions describes what another node supports. That node may be Apache Kafka. Versions is immutable.
type Versions struct {
	Features []kmsg.ApiVersionsResponseSupportedFeature
	Peer     extensions.Peer
	keys     map[int16]kmsg.ApiVersionsResponseApiKey
}

// askVersions sends ApiVersions. Versions before 4 omit features whose lowest level is 0, such as kraft.version, so
// only Kafka before 3.9 is asked with version 3. Kafka before 2.4 is asked with version 0.
func askVersions(ctx context.Context, do func(context.Context, kmsg.Request) (kmsg.Response, error)) (*Versions, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor", "1"
	extensions.Ask(req, extensions.GregorPeer)
	var err error
	for _, version := range []int16{4, 3, 0} {
		req.Version = version
		var resp kmsg.Response
		if resp, err = do(ctx, req); err != nil {
			break
		}
		r := resp.(*kmsg.ApiVersionsResponse)
		if err = kerr.ErrorForCode(r.ErrorCode); err == nil {
			return versionsOf(r), nil
		}
		if err != kerr.UnsupportedVersion {
			break
		}
	}
	return nil, fmt.Errorf("ApiVersions: %w", err)
}

func versionsOf(r *kmsg.ApiVersionsResponse) *Versions {
	v := &Versions{Features: r.SupportedFeatures, Peer: extensions.PeerOf(r)}
	v.keys = make(map[int16]kmsg.ApiVersionsResponseApiKey, len(r.ApiKeys))
	for _, k := range r.ApiKeys {
		v.keys[k.ApiKey] = k
	}
	return v
}

// Highest returns the highest version of a request that kmsg and the node support. It returns false if the node lacks the key.
func (v *Versions) Highest(req kmsg.Request) (int16, bool) {
	k, ok := v.keys[req.Key()]
	return min(k.MaxVersion, req.MaxVersion()), ok
}

// lower changes the version of a request to one that the node supports, or returns UNSUPPORTED_VERSION. It does nothing if v is nil.
func (v *Versions) lower(req kmsg.Request) error {
	if v == nil {
		return nil
	}
	k, ok := v.keys[req.Key()]
	version := min(req.GetVersion(), k.MaxVersion)
	if !ok || version < k.MinVersion || version < req.GetVersion() && version < lowestEquivalent(req) {
		return fmt.Errorf("the other node does not support %s v%d: %w", kmsg.NameForKey(req.Key()), req.GetVersion(), kerr.UnsupportedVersion)
	}
	req.SetVersion(version)
	return nil
}

// timestampVersions has the first version of ListOffsets for the newer special timestamps. Older versions search for them as times.
var timestampVersions = map[int64]int16{-3: 7, -4: 8, -5: 9, -6: 11}

// lowestEquivalent returns the lowest version in which a request keeps its meaning.
func lowestEquivalent(req kmsg.Request) (version int16) {
	switch r := req.(type) {
	case *kmsg.FetchRequest:
		if r.Version >= 15 && r.ReplicaState.ID >= 0 {
			return 15 // a follower would be treated as a consumer
		}
		lacksName := func(t kmsg.FetchRequestTopic) bool { return t.Topic == "" }
		if r.ReplicaID == -1 && !slices.ContainsFunc(r.Topics, lacksName) {
			return min(r.Version, 9) // a consumer can do without topic ids, but not without the current leader epoch
		}
		return min(r.Version, 13) // topic ids
	case *kmsg.AddPartitionsToTxnRequest:
		return 4 // older versions are for producers
	case *kmsg.ListOffsetsRequest:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				version = max(version, timestampVersions[p.Timestamp])
			}
		}
	}
	return version
}
