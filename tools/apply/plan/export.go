package plan

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// Export returns a sorted file whose plan for this state is empty, also with pruning,
// unless the cluster needs a repair.
func Export(s *State) (*spec.File, error) {
	acls, err := spec.ACLsOf(s.ACLs)
	if err != nil {
		return nil, err
	}
	f := &spec.File{Topics: []spec.Topic{}, Queues: []spec.Queue{}, Users: []spec.User{}, ACLs: acls, Quotas: exportQuotas(s.Quotas)}
	f.TopicDefaults = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(s.Topics)) {
		t := s.Topics[name]
		maps.Copy(f.TopicDefaults, t.Inherited)
		f.Topics = append(f.Topics, spec.Topic{Name: name, Partitions: t.Partitions, Replicas: t.Replicas, Config: exportSettings(t.Own)})
	}
	for _, name := range slices.Sorted(maps.Keys(s.Queues)) {
		if q := s.Queues[name]; len(q.Topics) > 0 {
			settings := exportFailureSettings(exportSettings(q.Own))
			f.Queues = append(f.Queues, spec.Queue{Name: name, Topics: slices.Sorted(slices.Values(q.Topics)), Config: settings})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Users)) {
		u := spec.User{Name: name}
		if mechanisms := slices.Sorted(maps.Keys(s.Users[name].Iterations)); !slices.Equal(mechanisms, spec.Mechanisms) {
			u.Mechanisms = mechanisms
		}
		f.Users = append(f.Users, u)
	}
	return f, nil
}

func exportSettings(own map[string]string) map[string]string {
	out := maps.Clone(own)
	maps.DeleteFunc(out, func(key, value string) bool {
		isQueueDefault := value != "" && value == share.Defaults[key]
		isUnfinished := value == share.StartPending || value == share.StartOfNewTopics
		return isQueueDefault || isUnfinished || slices.Contains(temporaryKeys, key)
	})
	return out
}

func exportQuotas(quotas []quota.Quota) []spec.Quota {
	out := []spec.Quota{}
	limitsOf := map[string]map[string]string{}
	for _, q := range quotas {
		entity := transfer.QuotaName(quota.Quota{Entity: q.Entity})
		if limitsOf[entity] == nil {
			entry := spec.QuotaOf(q.Entity)
			limitsOf[entity] = entry.Config
			out = append(out, entry)
		}
		limitsOf[entity][q.Key] = q.Limit()
	}
	return out
}
