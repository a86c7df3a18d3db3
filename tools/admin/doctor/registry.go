package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/human"
)

const registryCheck = "schema registry"

// registry is a check of the cluster's own schema registry, and of the topics that need one. A registry needs the controllers,
// so it is not blamed while they fail.
func (e *examination) registry(ctx context.Context) {
	controllersFail := e.has(NoController) || controllersRefuse(e.nodes)
	answers := make([]extensions.Services, len(e.answering))
	errs := make([]error, len(e.answering))
	parallel.For(len(e.answering), len(e.answering), func(i int) { // each broker may wait for the topic
		call := extensions.CheckRegistry
		if e.answering[i].lacks(kmsg.ACLOperationDescribe) {
			call = extensions.FindRegistry
		}
		answers[i], _, errs[i] = call.Send(ctx, e.answering[i].Request, extensions.None{})
	})
	health, served := map[int32]extensions.RegistryHealth{}, false
	for i, a := range answers {
		served = served || a.Registry != ""
		if e.answered(registryCheck, errs[i]) && a.Health != nil {
			if controllersFail && a.Health.Unreadable+a.Health.Unwritable != "" {
				e.skip(registryCheck, "it needs the controllers")
				a.Health.Unreadable, a.Health.Unwritable = "", ""
			}
			health[e.answering[i].broker] = *a.Health
		}
	}
	e.registryHealth(health)
	switch v := e.answering[0]; {
	case served && len(health) == 0:
		e.Forbidden = append(e.Forbidden, registryCheck)
	case served:
		e.schemasTopic(ctx, v)
	case len(health) == len(v.metadata.Brokers): // no broker is Apache Kafka, or may serve it unseen
		e.validationWithoutRegistry(ctx, v)
	}
}

// registryHealth reports each problem once, with the brokers that have it.
func (r *Report) registryHealth(health map[int32]extensions.RegistryHealth) {
	having := map[Finding][]int32{}
	var found []Finding
	for _, id := range slices.Sorted(maps.Keys(health)) {
		for _, f := range registryProblems(health[id]) {
			if having[f] == nil {
				found = append(found, f)
			}
			having[f] = append(having[f], id)
		}
	}
	for _, f := range found {
		where := location{"the schema registry of broker " + human.Some(having[f]), having[f]}
		r.addAt(f.State, where, f.Problem, f.Fix)
	}
}

func registryProblems(h extensions.RegistryHealth) (out []Finding) {
	add := func(state State, problem, fix string) {
		out = append(out, Finding{State: state, Problem: strings.TrimSuffix(problem, "."), Fix: fix})
	}
	if h.Unreadable != "" {
		add(RegistryBehind, "it cannot read _schemas to its end, so it refuses changes and does not know new ids: "+h.Unreadable,
			"Make sure that the topic has a leader, and that this broker can reach and read it")
	}
	if h.Unwritable != "" {
		add(RegistryCannotWrite, "it refuses changes: "+h.Unwritable,
			"Fix that cause; existing schemas are still served")
	}
	if h.Skipped > 0 {
		add(SchemasSkipped, fmt.Sprintf("it skips %s of _schemas, the first at offset %d", human.Count(h.Skipped, "invalid record", "invalid records"), h.FirstSkipped),
			"The broker's log says why. Register missing schemas again, and let only registries write to that topic")
	}
	if h.LostID != 0 {
		add(SchemasLost,
			fmt.Sprintf("_schemas is missing ids up to %d that were assigned, so their records cannot be decoded", h.LostID),
			"Undelete or restore that topic, or import the schemas with their ids")
	}
	return out
}

// schemasTopic reports the settings with which _schemas can lose schemas.
func (r *Report) schemasTopic(ctx context.Context, v *visit) {
	const where = "topic " + ids.SchemasTopic
	i := slices.IndexFunc(v.metadata.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == ids.SchemasTopic })
	if i < 0 || len(v.metadata.Topics[i].Partitions) == 0 {
		return
	}
	key := prop.CleanupPolicy.Name()
	policy, known := r.configs(ctx, v, registryCheck, kmsg.ConfigResourceTypeTopic, []string{ids.SchemasTopic}, key)[ids.SchemasTopic][key]
	if known && strings.Contains(policy, "delete") {
		r.add(SchemasAtRisk, where, "retention deletes its schemas, because "+key+" is "+policy, "Run 'gregor config set topic _schemas "+key+"=compact'")
	}
	key = prop.OffsetsTopicReplicationFactor.Name()
	factor, _ := strconv.Atoi(r.brokerConfigs(ctx, v, registryCheck, key)[key]) // 0 gives no finding
	has, wanted := len(v.metadata.Topics[i].Partitions[0].Replicas), min(3, factor, len(v.metadata.Brokers))
	if has < wanted {
		r.add(SchemasAtRisk, where, fmt.Sprintf("it has %s, and a new one would get %d", human.Count(has, "replica", "replicas"), wanted),
			fmt.Sprintf("Run 'gregor topic set-replicas _schemas %d --execute'", wanted))
	}
}

// validationWithoutRegistry is for a cluster that serves no registry. Another registry may still fill its topic _schemas.
func (r *Report) validationWithoutRegistry(ctx context.Context, v *visit) {
	// The list of all topics lacks those that the client may not describe. A request by name shows the difference.
	resp, err := admin.Metadata(ctx, v, []string{ids.SchemasTopic})
	if !r.answered(registryCheck, err) || len(resp.Topics) != 1 || !errors.Is(kerr.ErrorForCode(resp.Topics[0].ErrorCode), kerr.UnknownTopicOrPartition) {
		return
	}
	var names, validated []string
	for _, t := range v.metadata.Topics {
		names = append(names, *t.Topic)
	}
	ofKeys, ofValues := prop.ConfluentKeySchemaValidation.Name(), prop.ConfluentValueSchemaValidation.Name()
	for name, values := range r.configs(ctx, v, registryCheck, kmsg.ConfigResourceTypeTopic, names, ofKeys, ofValues) {
		if strings.EqualFold(values[ofKeys], "true") || strings.EqualFold(values[ofValues], "true") {
			validated = append(validated, name)
		}
	}
	slices.Sort(validated)
	for _, name := range validated {
		r.add(NoRegistry, "topic "+name, "it refuses records without a registered schema, but no broker serves a registry and _schemas does not exist",
			"Set "+prop.GregorRegistryListener.Name()+" on a broker and register the schema, or turn the topic's schema validation off")
	}
}

// NamedRegistry is a check of each address that the user has named for a schema registry. A refusal is an answer too.
func (r *Report) NamedRegistry(ctx context.Context, c dial.Connection) {
	for _, address := range slices.Clone(c.Registry.URLs) {
		c.Registry.URLs = []string{address}
		registry, err := schema.Open(ctx, c, nil)
		if !r.answered(registryCheck, err) {
			continue
		}
		err = registry.Ping(ctx)
		registry.Close()
		switch status := schema.Status(err); {
		case err == nil:
		case status == http.StatusUnauthorized || status == http.StatusForbidden:
			r.Forbidden = append(r.Forbidden, registryCheck)
		default:
			r.add(RegistrySilent, registryCheck, err.Error(), "In a container, publish its port too")
		}
	}
}
