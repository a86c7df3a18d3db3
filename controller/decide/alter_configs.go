package decide

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxConfigValue is the largest length of a value, in bytes.
const maxConfigValue = 1<<15 - 1

var cordonedKey = prop.CordonedLogDirs.Name()

func errConfigTooLong() *Error {
	return errorf(kerr.InvalidConfig, "The configuration value cannot be added because it exceeds the maximum value size of 32767 bytes.")
}

// setting is a new value for one key of a resource; a nil value removes the key.
type setting struct {
	name  string
	value *string
}

// outcome is a function that adds the result for one resource to the response.
type outcome func(t kmsg.ConfigResourceType, name string, err *Error)

// IncrementalAlterConfigs changes single keys (KIP-339). If one resource has an error, the others are
// still changed. A resource that occurs twice in the request is not changed.
func IncrementalAlterConfigs(e *Env, req *kmsg.IncrementalAlterConfigsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	answer := func(t kmsg.ConfigResourceType, name string, err *Error) {
		r := kmsg.NewIncrementalAlterConfigsResponseResource()
		r.ResourceType, r.ResourceName, r.ErrorCode, r.ErrorMessage = t, name, err.code(), err.message()
		resp.Resources = append(resp.Resources, r)
	}
	d, rules := Decision{Atomic: true, Reply: resp}, rulesOf(e)
	type resource = kmsg.IncrementalAlterConfigsRequestResource
	for _, r := range uniqueResources(req.Resources, func(r *resource) (kmsg.ConfigResourceType, string) { return r.ResourceType, r.ResourceName }, answer) {
		res := image.Resource{Type: int8(r.ResourceType), Name: r.ResourceName}
		changes, err := e.applyOperations(res, r.Configs)
		if err == nil && res.Type == image.TopicResource {
			err = checkMirrorTag(e.Image, res.Name, &r.UnknownTags)
		}
		if err == nil {
			err = e.alter(&d, rules, res, e.storedSettings(res, changes, false), nil)
		}
		answer(r.ResourceType, r.ResourceName, err)
		if len(d.Records) > MaxRecords {
			return Decision{}, errTooManyRecords()
		}
	}
	return e.finishConfigs(d, req.ValidateOnly), nil
}

// AlterConfigs replaces the whole configuration of each resource: keys that the request does not
// contain are removed.
func AlterConfigs(e *Env, req *kmsg.AlterConfigsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	answer := func(t kmsg.ConfigResourceType, name string, err *Error) {
		r := kmsg.NewAlterConfigsResponseResource()
		r.ResourceType, r.ResourceName, r.ErrorCode, r.ErrorMessage = t, name, err.code(), err.message()
		resp.Resources = append(resp.Resources, r)
	}
	d, rules := Decision{Atomic: true, Reply: resp}, rulesOf(e)
	type resource = kmsg.AlterConfigsRequestResource
	for _, r := range uniqueResources(req.Resources, func(r *resource) (kmsg.ConfigResourceType, string) { return r.ResourceType, r.ResourceName }, answer) {
		res := image.Resource{Type: int8(r.ResourceType), Name: r.ResourceName}
		changes, removed := e.replacement(res, r.Configs)
		changes, removed = e.storedSettings(res, changes, true), e.storedSettings(res, removed, true)
		answer(r.ResourceType, r.ResourceName, e.alter(&d, rules, res, changes, removed))
		if len(d.Records) > MaxRecords {
			return Decision{}, errTooManyRecords()
		}
	}
	return e.finishConfigs(d, req.ValidateOnly), nil
}

// uniqueResources returns the resources that occur once in the request and that the controller can
// alter. For all other resources it adds an error to the response.
func uniqueResources[T any](all []T, of func(*T) (kmsg.ConfigResourceType, string), answer outcome) []*T {
	var known []T
	for i := range all {
		switch t, name := of(&all[i]); int8(t) {
		case image.TopicResource, image.BrokerResource, image.ClientMetricsResource, image.GroupResource:
			known = append(known, all[i])
		case image.BrokerLoggerResource:
			answer(t, name, errorf(kerr.InvalidRequest, "Unexpected resource type BROKER_LOGGER."))
		default:
			answer(t, name, errorf(kerr.UnsupportedVersion, "Unknown resource type %d.", int8(t)))
		}
	}
	unique, duplicates := splitDuplicates(known, func(r *T) string {
		t, name := of(r)
		return string([]byte{byte(t)}) + name
	})
	for _, k := range duplicates {
		answer(kmsg.ConfigResourceType(k[0]), k[1:], errorf(kerr.InvalidRequest, "Duplicate resource."))
	}
	return unique
}

// applyOperations returns the new values after the operations SET, DELETE, APPEND and SUBTRACT.
func (e *Env) applyOperations(res image.Resource, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig) ([]setting, *Error) {
	current := e.Image.Configs.Of(res)
	var out []setting
	for _, op := range lastPerName(ops, func(o *kmsg.IncrementalAlterConfigsRequestResourceConfig) string { return o.Name }) {
		old, had := current[op.Name]
		s := setting{name: op.Name}
		switch op.Op {
		case kmsg.IncrementalAlterConfigOpSet:
			s.value = op.Value
		case kmsg.IncrementalAlterConfigOpDelete:
		case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
			value, err := changeList(res, op, old, had)
			if err != nil {
				return nil, err
			}
			s.value = &value
		default:
			return nil, errorf(kerr.InvalidRequest, "Unknown operation type %d for %s.", op.Op, op.Name)
		}
		out = appendIfChanged(out, res, s, old, had)
	}
	return out, nil
}

// appendIfChanged appends the setting s to the list `out` if its value differs from the current value.
// Settings of brokers are always appended. For example, if the path of a keystore is set to the same
// value again, the broker must read the keystore again.
func appendIfChanged(out []setting, res image.Resource, s setting, old string, had bool) []setting {
	same := s.value == nil && !had || s.value != nil && had && *s.value == old
	if same && res.Type != image.BrokerResource {
		return out
	}
	return append(out, s)
}

var opNames = map[kmsg.IncrementalAlterConfigOp]string{kmsg.IncrementalAlterConfigOpAppend: "APPEND", kmsg.IncrementalAlterConfigOpSubtract: "SUBTRACT"}

// changeList adds elements to a list or removes them. If the key is not set, the change starts from
// the key's default value.
func changeList(res image.Resource, op *kmsg.IncrementalAlterConfigsRequestResourceConfig, old string, had bool) (string, *Error) {
	def := definition(res.Type, op.Name)
	if def == nil || def.Type != configs.List {
		return "", errorf(kerr.InvalidConfig, "Can't %s to key %s because its type is not LIST.", opNames[op.Op], op.Name)
	}
	if op.Value == nil {
		return "", errorf(kerr.InvalidRequest, "Null value not supported for : %s", op.Name)
	}
	if !had && def.Default != nil {
		old = *def.Default
	}
	list := slices.DeleteFunc(strings.Split(old, ","), func(s string) bool { return s == "" })
	if op.Op == kmsg.IncrementalAlterConfigOpAppend {
		list = appendMissing(list, elements(*op.Value))
	} else {
		list = removeEach(list, elements(*op.Value))
	}
	return strings.Join(list, ","), nil
}

// appendMissing appends elements to a list, except those that the list already contains. It runs in
// linear time, because a client may send a million elements while all other requests wait.
func appendMissing(list, more []string) []string {
	has := make(map[string]bool, len(list))
	for _, v := range list {
		has[v] = true
	}
	for _, v := range more {
		if !has[v] {
			has[v] = true
			list = append(list, v)
		}
	}
	return list
}

// removeEach removes elements from a list. If the list contains an element twice and the parameter
// `removed` contains it once, one of the two stays in the list.
func removeEach(list, removed []string) []string {
	times := make(map[string]int, len(removed))
	for _, v := range removed {
		times[v]++
	}
	return slices.DeleteFunc(list, func(v string) bool {
		times[v]--
		return times[v] >= 0
	})
}

// elements splits the value of an APPEND or SUBTRACT operation. As in Kafka, trailing commas
// are ignored, but an empty value is one empty element.
func elements(s string) []string {
	if s == "" {
		return []string{""}
	}
	if s = strings.TrimRight(s, ","); s == "" {
		return nil
	}
	return strings.Split(s, ",")
}

func definition(resource int8, name string) *configs.Def {
	kinds := map[int8]configs.Kind{image.TopicResource: configs.Topic, image.BrokerResource: configs.Broker,
		image.GroupResource: configs.Group, image.ClientMetricsResource: configs.ClientMetrics}
	if def, ok := configs.Lookup(kinds[resource], name); ok {
		return def
	}
	return nil
}

// replacement splits a complete new configuration into the values to set and the keys to
// remove. A topic stays closed unless the request names the key: a tool that only knows Kafka's keys must not open it.
func (e *Env) replacement(res image.Resource, all []kmsg.AlterConfigsRequestResourceConfig) (set []setting, removed []setting) {
	current := e.Image.Configs.Of(res)
	named := map[string]bool{}
	for _, c := range lastPerName(all, func(c *kmsg.AlterConfigsRequestResourceConfig) string { return c.Name }) {
		named[c.Name] = true
		old, had := current[c.Name]
		set = appendIfChanged(set, res, setting{c.Name, c.Value}, old, had)
	}
	for _, name := range sortedNames(current) {
		keepsClosed := name == mirrorSourceKey && res.Type == image.TopicResource
		if !named[name] && !keepsClosed {
			removed = append(removed, setting{name: name})
		}
	}
	return set, removed
}

// alter appends the records of one resource if its resulting configuration is valid.
func (e *Env) alter(d *Decision, rules *topicRules, res image.Resource, changes, removed []setting) *Error {
	current := e.Image.Configs.Of(res)
	all := supported(res, current)
	for _, s := range slices.Concat(changes, removed) {
		if err := e.checkSetting(res, s, current); err != nil {
			return err
		}
		if s.value == nil {
			delete(all, s.name)
		} else {
			all[s.name] = *s.value
		}
	}
	if err := e.checkResource(res, current, all); err != nil {
		return err
	}
	if err := e.checkExists(res); err != nil {
		return err
	}
	if err := rules.checkChange(res, current, all); err != nil {
		return err
	}
	if err := e.checkDeadLetters(res, current, all); err != nil {
		return err
	}
	settings, err := e.markQueue(res, current, all, slices.Concat(changes, removed))
	if err != nil {
		return err
	}
	if res.Type == image.TopicResource {
		if settings, err = keepLettersPrivate(current, all, changes, settings); err != nil {
			return err
		}
		rules.limitLetters(d, e.Image.Topics.ByName(res.Name).ID, res.Name, current, all)
	}
	for _, s := range settings {
		d.add(&records.ConfigRecord{ResourceType: res.Type, ResourceName: res.Name, Name: s.name, Value: s.value}, 0)
		noteFormerClaimer(d, res, s)
	}
	return nil
}

// supported returns a copy of a configuration without unknown keys. An old log may contain keys that
// no longer exist. These keys must not prevent a change of other keys.
func supported(res image.Resource, current map[string]string) map[string]string {
	out := make(map[string]string, len(current))
	for name, value := range current {
		if res.Type == image.BrokerResource || definition(res.Type, name) != nil {
			out[name] = value
		}
	}
	return out
}

// checkSetting returns an error if the cluster's features do not allow a change of one key.
func (e *Env) checkSetting(res image.Resource, s setting, current map[string]string) *Error {
	if res.Type == image.BrokerResource && s.name == minISRKey && e.elr() {
		if res.Name != "" {
			return errorf(kerr.InvalidConfig, "Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
		}
		if s.value == nil {
			return errorf(kerr.InvalidConfig, "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
		}
	}
	if res.Type == image.BrokerResource && s.name == cordonedKey {
		if err := e.checkCordoned(s, current); err != nil {
			return err
		}
	}
	if s.value != nil && len(*s.value) > maxConfigValue {
		return errConfigTooLong()
	}
	if err := e.checkRemoteMetadataSetting(res, s); err != nil {
		return err
	}
	if err := e.deleted().checkProtectionSetting(res.Type, s.name, s.value); err != nil {
		return err
	}
	if err := checkSchemasSetting(e, res, s); err != nil {
		return err
	}
	if err := checkRuleSetting(e, res, s); err != nil {
		return err
	}
	if err := checkClosing(e, res, s); err != nil {
		return err
	}
	return e.checkQueueSetting(res, s)
}

// checkCordoned checks cordoned.log.dirs. Only the broker knows which directories exist, so a
// request sent directly to the controller may only remove directories from the list.
func (e *Env) checkCordoned(s setting, current map[string]string) *Error {
	if !e.mv().SupportsCordonedDirs() {
		return errorf(kerr.InvalidConfig, "The cordoned.log.dirs configuration value cannot be set because it requires metadata.version >= 4.3-IV0")
	}
	if e.Forwarded || s.value == nil || strings.TrimSpace(*s.value) == "" {
		return nil
	}
	var have []string
	if dirs, set := current[s.name]; set {
		have = commaList(dirs)
	}
	for _, dir := range commaList(*s.value) {
		if !slices.Contains(have, dir) {
			return errorf(kerr.InvalidConfig, "When updating cordoned.log.dirs via controllers,  the new value must be a subset of the current configuration value.")
		}
	}
	return nil
}

func commaList(s string) []string {
	var out []string
	for _, v := range strings.Split(s, ",") {
		out = append(out, strings.TrimSpace(v))
	}
	return out
}

// checkResource checks the name and the resulting configuration of a resource. It does not check the
// values of a broker's configuration. The controller does not know the static configuration of that
// broker, and the broker has checked the values before it forwarded the request.
func (e *Env) checkResource(res image.Resource, old, all map[string]string) *Error {
	var err error
	switch res.Type {
	case image.TopicResource:
		if res.Name == "" {
			return errorf(kerr.InvalidRequest, "Default topic resources are not allowed.")
		}
		if err := checkTopicName(res.Name); err != nil {
			return err
		}
		err = configs.ValidateTopic(res.Name, old, all, e.Config)
	case image.BrokerResource:
		return checkBrokerName(res.Name)
	case image.ClientMetricsResource:
		err = configs.ValidateClientMetrics(res.Name, all)
		var invalid *configs.InvalidError
		if err != nil && !errors.As(err, &invalid) && !errors.Is(err, configs.ErrMatchPattern) {
			return errorf(kerr.InvalidRequest, "%v", err)
		}
	case image.GroupResource:
		if res.Name == "" {
			return errorf(kerr.InvalidRequest, "Default group resources are not allowed.")
		}
		err = configs.ValidateGroup(all, e.Config)
	}
	if err != nil {
		return errorf(kerr.InvalidConfig, "%v", err)
	}
	return nil
}

func checkBrokerName(name string) *Error {
	if name == "" {
		return nil
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return errorf(kerr.InvalidRequest, "Unable to parse broker name as a base 10 number.")
	}
	if id < 0 {
		return errorf(kerr.InvalidRequest, "Invalid negative broker ID.")
	}
	return nil
}

func (e *Env) checkExists(res image.Resource) *Error {
	switch {
	case res.Type == image.TopicResource && e.Image.Topics.ByName(res.Name) == nil:
		return errorf(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", res.Name)
	case res.Type == image.BrokerResource && res.Name != "":
		n, _ := strconv.ParseInt(res.Name, 10, 32)
		id := ids.NodeID(n)
		if e.Image.Cluster.Broker(id) == nil && e.Image.Cluster.Controller(id) == nil && !slices.Contains(e.Voters, id) {
			return errorf(kerr.BrokerIDNotRegistered, "No node with id %d found.", n)
		}
	}
	return nil
}

// finishConfigs clears the eligible leader replicas of all partitions whose min.insync.replicas
// changes, because these replicas were determined with the old value.
func (e *Env) finishConfigs(d Decision, validateOnly bool) Decision {
	if validateOnly {
		d.Records = nil
		return d
	}
	cleared := map[string]bool{} // the key is the topic; "" means all topics
	if e.elr() {
		for _, v := range d.Records {
			if r, ok := v.Record.(*records.ConfigRecord); ok && r.Name == minISRKey {
				topic := ""
				if r.ResourceType == image.TopicResource {
					topic = r.ResourceName
				}
				d.add(&records.ClearELRRecord{TopicName: topic}, 0)
				cleared[topic] = true
			}
		}
	}
	e.removeAutomaticValues(&d)
	e.restoreELR(&d, cleared)
	return d
}

// restoreELR restores the eligible leader replicas of partitions without a leader. While a partition
// has no leader, no records are committed, so these replicas still have every committed record. Kafka
// does not restore them, and the partition stays without a leader until an unclean election. If the
// decision has reached its maximum number of records, restoreELR leaves out the remaining partitions.
func (e *Env) restoreELR(d *Decision, cleared map[string]bool) {
	if len(cleared) == 0 {
		return
	}
	e.eachPartitionOf(ids.NoNode, func(t *image.Topic, i int32, p *image.Partition) bool {
		if !p.HasLeader() && len(p.ELR) > 0 && (cleared[""] || cleared[t.Name]) {
			d.add(&records.PartitionChangeRecord{TopicID: t.ID, PartitionID: i, Leader: noLeaderChange, LeaderRecoveryState: noRecoveryChange,
				EligibleLeaderReplicas: p.ELR, LastKnownELR: orEmpty(p.LastKnownELR)}, e.mv().PartitionVersion())
		}
		return len(d.Records) < MaxRecords
	})
}
