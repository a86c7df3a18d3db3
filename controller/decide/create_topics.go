package decide

import (
	"slices"
	"sort"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopics creates topics. If one topic has an error, the others are still created. A topic that
// occurs twice in the request is not created.
func CreateTopics(e *Env, req *kmsg.CreateTopicsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	d := Decision{Atomic: true, Reply: resp}
	// Among other topics, one that should return is refused because it has no partitions.
	if len(req.Topics) == 1 && extensions.UndeleteTag.In(&req.Topics[0].UnknownTags) {
		return decideOne(req, e.deleted().undeleteTopic), nil
	}
	if len(req.Topics) == 1 && extensions.RenameTag.In(&req.Topics[0].UnknownTags) {
		return decideOne(req, e.deleted().renameTopic), nil
	}
	topics, duplicates := splitDuplicates(req.Topics, func(t *kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	if err := e.checkTotal(topics); err != nil {
		return Decision{}, err
	}
	if e.awaitsFirstBrokers(topics, req.TimeoutMillis) {
		return Decision{Postponed: true, RetryAt: e.Now + firstBrokersPollMs}, nil
	}
	restored, rules := map[ids.TopicID]bool{}, rulesOf(e)
	for _, t := range topics {
		if t.Topic == ids.MetadataTopic {
			continue
		}
		result := kmsg.NewCreateTopicsResponseTopic()
		result.Topic = t.Topic
		if err := e.createTopic(&d, rules, t, restored, &result); err != nil {
			result = topicFailure(t.Topic, err)
		}
		resp.Topics = append(resp.Topics, result)
		if len(d.Records) > MaxRecords {
			return Decision{}, errTooManyRecords()
		}
	}
	for _, name := range duplicates {
		resp.Topics = append(resp.Topics, topicFailure(name, errorf(kerr.InvalidRequest, "Duplicate topic name.")))
	}
	if slices.ContainsFunc(topics, func(t *kmsg.CreateTopicsRequestTopic) bool { return t.Topic == ids.MetadataTopic }) {
		resp.Topics = append(resp.Topics, topicFailure(ids.MetadataTopic, errorf(kerr.InvalidRequest, "Creation of internal topic __cluster_metadata is prohibited.")))
	}
	if req.ValidateOnly {
		d.Records = nil
	}
	return d, nil
}

func topicFailure(name string, err *Error) kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic, t.ErrorCode, t.ErrorMessage = name, err.Code, err.message()
	t.Configs = []kmsg.CreateTopicsResponseTopicConfig{} // null would mean that the client may not see the configuration
	return t
}

// splitDuplicates returns the elements whose name occurs only once, and the names that occur more than
// once. Both results are in the order of the request.
func splitDuplicates[T any](all []T, name func(*T) string) (unique []*T, duplicates []string) {
	count := make(map[string]int, len(all))
	for i := range all {
		count[name(&all[i])]++
	}
	for i := range all {
		n := name(&all[i])
		switch count[n] {
		case 1:
			unique = append(unique, &all[i])
		case -1:
		default:
			duplicates = append(duplicates, n)
			count[n] = -1
		}
	}
	return unique, duplicates
}

// checkTotal returns an error if the request has too many partitions. It runs before any other work on
// the request.
func (e *Env) checkTotal(topics []*kmsg.CreateTopicsRequestTopic) *Error {
	total := int64(0)
	for _, t := range topics {
		switch {
		case len(t.ReplicaAssignment) > 0:
			total += int64(len(t.ReplicaAssignment))
		case t.NumPartitions == -1:
			total += int64(e.Config.Int(prop.NumPartitions))
		case t.NumPartitions > 0:
			total += int64(t.NumPartitions)
		}
	}
	if total > MaxPartitions {
		return errorf(kerr.PolicyViolation, "Excessively large number of partitions per request.")
	}
	return nil
}

func (e *Env) createTopic(d *Decision, rules *topicRules, t *kmsg.CreateTopicsRequestTopic, restored map[ids.TopicID]bool, result *kmsg.CreateTopicsResponseTopic) *Error {
	if err := e.checkNewName(d, t.Topic); err != nil {
		return err
	}
	identity, err := e.requestedIdentity(t, restored)
	if err != nil {
		return err
	}
	overrides, err := e.creationConfigs(t)
	if err != nil {
		return err
	}
	parts, err := e.placeTopic(t)
	if err != nil {
		return err
	}
	if _, isSet := overrides[minISRKey]; !isSet && e.getsAutomaticMinISR(parts) {
		overrides[minISRKey] = configs.AutomaticMinISR
	}
	if identity.ID.IsZero() { // a restored topic returns as it was
		if err := rules.checkNew(t.Topic, parts, overrides); err != nil {
			return err
		}
	}
	if err := e.charge(len(parts)); err != nil {
		return err
	}
	id, firstEpoch := identity.ID, ids.LeaderEpoch(0) // the records of a restored topic keep their epochs
	if id.IsZero() {
		id, firstEpoch = ids.TopicID(e.newID()), e.Image.FirstLeaderEpoch(t.Topic)
	}
	createdAt := e.NextOffset
	isClosed := strings.TrimSpace(overrides[prop.GregorMirrorSource.Name()]) != ""
	if isClosed || !identity.ID.IsZero() || extensions.CopyTag.In(&t.UnknownTags) {
		createdAt = ids.NoOffset
	}
	d.add(&records.TopicRecord{Name: t.Topic, TopicID: id, CreatedAt: createdAt, FirstEpoch: firstEpoch}, 0)
	for _, name := range sortedNames(overrides) {
		value := overrides[name]
		d.add(&records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: t.Topic, Name: name, Value: &value}, 0)
	}
	if _, ok := overrides[minISRKey]; ok && e.elr() {
		d.add(&records.ClearELRRecord{TopicName: t.Topic}, 0)
	}
	for i, p := range parts {
		p.LeaderEpoch = max(firstEpoch, identity.Epoch)
		d.add(p.Record(id, int32(i), e.mv(), e.elr()), e.mv().PartitionVersion())
	}
	if identity.ID.IsZero() {
		rules.limitLetters(d, id, t.Topic, nil, overrides)
	}
	result.TopicID = id
	result.NumPartitions, result.ReplicationFactor = int32(len(parts)), int16(len(parts[0].Replicas))
	result.Configs = e.describeTopic(overrides)
	return nil
}

func (e *Env) checkNewName(d *Decision, name string) *Error {
	if e.Image.Topics.ByName(name) != nil {
		return errorf(kerr.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}
	if other, ok := e.Image.Topics.Colliding(name); ok {
		return errorf(kerr.InvalidTopicException, "Topic '%s' collides with existing topic: %s", name, other)
	}
	if other := e.sharingFolders(e.Image, d, name); other != "" {
		return errorf(kerr.InvalidTopicException, "Topic '%s' collides with topic '%s', because the disk of node %d ignores "+
			"the case of names: use that topic, or choose another name.", name, other, e.ID)
	}
	return checkTopicName(name)
}

// sharingFolders returns a topic that would have the same folders as a new one, or "". It scans all topics, because only
// machines for development have such disks.
func (n *Node) sharingFolders(img *image.Image, d *Decision, name string) string {
	if !n.DiskIgnoresCase {
		return ""
	}
	lower := strings.ToLower(name)
	isInternal := image.IsInternalTopic(lower) || lower == ids.MetadataTopic || lower == ids.RemoteMetadataTopic
	if isInternal && lower != name { // it may not exist yet
		return lower
	}
	for t := range img.Topics.Each {
		if strings.EqualFold(t.Name, name) {
			return t.Name
		}
	}
	for _, r := range d.Records {
		if t, ok := r.Record.(*records.TopicRecord); ok && strings.EqualFold(t.Name, name) {
			return t.Name
		}
	}
	return ""
}

// creationConfigs validates the configuration of a new topic.
func (e *Env) creationConfigs(t *kmsg.CreateTopicsRequestTopic) (map[string]string, *Error) {
	out := make(map[string]string, len(t.Configs))
	var nulls []string
	for _, c := range t.Configs {
		if c.Value == nil {
			nulls = append(nulls, c.Name)
			continue
		}
		if len(*c.Value) > maxConfigValue {
			return nil, errConfigTooLong()
		}
		if err := e.deleted().checkProtectionSetting(image.TopicResource, c.Name, c.Value); err != nil {
			return nil, err
		}
		if err := checkClosing(e, image.Resource{Type: image.TopicResource, Name: t.Topic}, setting{c.Name, c.Value}); err != nil {
			return nil, err
		}
		out[c.Name] = *c.Value
	}
	if len(nulls) > 0 {
		return nil, errorf(kerr.InvalidConfig, "Null value not supported for topic configs: %s", strings.Join(nulls, ","))
	}
	if len(out) > 0 {
		if err := configs.ValidateTopic(t.Topic, nil, out, e.Config); err != nil {
			return nil, errorf(kerr.InvalidConfig, "%v", err)
		}
	}
	return out, nil
}

// placeTopic chooses the replicas of all partitions of a new topic.
func (e *Env) placeTopic(t *kmsg.CreateTopicsRequestTopic) ([]*image.Partition, *Error) {
	switch {
	case len(t.ReplicaAssignment) > 0:
		return e.placeManually(t)
	case t.ReplicationFactor < -1 || t.ReplicationFactor == 0:
		return nil, errorf(kerr.InvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.")
	case t.NumPartitions < -1 || t.NumPartitions == 0:
		return nil, errorf(kerr.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	}
	n, factor := int(t.NumPartitions), int(t.ReplicationFactor)
	if n == -1 {
		n = int(e.Config.Int(prop.NumPartitions))
	}
	p := newPlacer(e, false)
	switch {
	case factor != -1:
	case e.Config.IsSet(prop.DefaultReplicationFactor):
		factor = int(e.Config.Int(prop.DefaultReplicationFactor))
	default:
		if factor = e.Image.Cluster.DefaultReplicas(); factor > len(p.brokers) {
			p = newPlacer(e, true) // a rolling restart must neither fail the request nor cost the topic a replica
		}
	}
	parts, err := e.placeWith(p, n, factor, nil)
	if err != nil {
		return nil, errorf(kerr.InvalidReplicationFactor, "Unable to replicate the partition %d time(s): %s", factor, err.Message)
	}
	return parts, nil
}

const allFenced = "All brokers are currently fenced or in controlled shutdown."

// place chooses the replicas of n partitions, which follow the existing ones of their topic.
func (e *Env) place(n, factor int, existing ...*image.Partition) ([]*image.Partition, *Error) {
	return e.placeWith(newPlacer(e, false), n, factor, existing)
}

func (e *Env) placeWith(p *placer, n, factor int, existing []*image.Partition) ([]*image.Partition, *Error) {
	if err := p.check(factor); err != nil {
		return nil, err
	}
	p.count(existing)
	out := make([]*image.Partition, 0, n)
	for range n {
		replicas := p.next(factor)
		isr := e.activeReplicas(replicas)
		if len(isr) == 0 {
			return nil, errorf(kerr.InvalidReplicationFactor, "%s", allFenced)
		}
		out = append(out, e.newPartition(replicas, isr))
	}
	return out, nil
}

// placeManually returns the partitions with the replicas that the client chose.
func (e *Env) placeManually(t *kmsg.CreateTopicsRequestTopic) ([]*image.Partition, *Error) {
	if t.ReplicationFactor != -1 {
		return nil, errorf(kerr.InvalidRequest, "A manual partition assignment was specified, but replication factor was not set to -1.")
	}
	if t.NumPartitions != -1 {
		return nil, errorf(kerr.InvalidRequest, "A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	byIndex, factor := map[int32]*image.Partition{}, -1
	for _, a := range t.ReplicaAssignment {
		if byIndex[a.Partition] != nil {
			return nil, errorf(kerr.InvalidReplicaAssignment, "Found multiple manual partition assignments for partition %d", a.Partition)
		}
		replicas := nodes(a.Replicas)
		if err := e.checkAssignment(replicas, factor); err != nil {
			return nil, err
		}
		factor = len(replicas)
		isr := e.activeReplicas(replicas)
		if len(isr) == 0 {
			return nil, errorf(kerr.InvalidReplicaAssignment, "All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", a.Partition)
		}
		byIndex[a.Partition] = e.newPartition(replicas, isr)
	}
	parts := make([]*image.Partition, len(byIndex))
	for i := range parts {
		if parts[i] = byIndex[int32(i)]; parts[i] == nil {
			return nil, errorf(kerr.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
	}
	return parts, nil
}

// describeTopic returns the resulting configuration of a topic. The parameter `overrides` has the
// values that the topic itself sets.
func (e *Env) describeTopic(overrides map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	var out []kmsg.CreateTopicsResponseTopicConfig
	for _, def := range configs.All(configs.Topic) {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name, c.IsSensitive = def.Name, def.Sensitive
		c.Value, c.Source = e.topicValue(def, overrides)
		if def.Internal && c.Source == sourceDefault {
			continue
		}
		if def.Name == minISRKey {
			if *c.Value == configs.AutomaticMinISR {
				c.Source = sourceDefault
			}
			c.Value = new(configs.DescribedMinISR(*c.Value))
		}
		if c.IsSensitive {
			c.Value = nil
		}
		out = append(out, c)
	}
	return out
}

func nodes(in []int32) []ids.NodeID {
	out := make([]ids.NodeID, len(in))
	for i, n := range in {
		out[i] = ids.NodeID(n)
	}
	return out
}

func sortedNames[V any](m map[string]V) []string {
	out := make([]string, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	sort.Strings(out)
	return out
}
