package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/human"
)

// aclResources has the flags that select the resources of entries.
type aclResources struct {
	named             []acl.Resource // in the order of the flags
	cluster, prefixed bool
	host              string
}

// resourceNameFlag adds a resource of one type for each of its values.
type resourceNameFlag struct {
	to   *aclResources
	kind kmsg.ACLResourceType
}

// Set implements pflag.Value.
func (f resourceNameFlag) Set(name string) error {
	if r := (acl.Resource{Type: f.kind, Name: name}); !slices.Contains(f.to.named, r) {
		f.to.named = append(f.to.named, r)
	}
	return nil
}

// String implements pflag.Value. The flag has no default.
func (resourceNameFlag) String() string { return "" }

// Type implements pflag.Value.
func (resourceNameFlag) Type() string { return "string" }

func (r *aclResources) registerNames(f *pflag.FlagSet) {
	const repeats = "; may be given several times"
	f.Var(resourceNameFlag{r, kmsg.ACLResourceTypeTopic}, "topic", "a `topic`; * means all"+repeats)
	f.Var(resourceNameFlag{r, kmsg.ACLResourceTypeGroup}, "group", "a `group` of any type; * means all"+repeats)
	f.Var(resourceNameFlag{r, kmsg.ACLResourceTypeTransactionalId}, "transactional-id", "a transactional `id`; * means all"+repeats)
	f.Var(resourceNameFlag{r, kmsg.ACLResourceTypeDelegationToken}, "delegation-token", "the `id` of a delegation token"+repeats)
	f.Var(resourceNameFlag{r, kmsg.ACLResourceTypeUser}, "user", "a `user`, whose delegation tokens are created or shown"+repeats)
	f.BoolVar(&r.cluster, "cluster", false, "the cluster itself")
}

func (r *aclResources) register(f *pflag.FlagSet) {
	r.registerNames(f)
	f.BoolVar(&r.prefixed, "prefixed", false, "treat each name as a prefix")
	f.StringVar(&r.host, "host", "", "an `address` from which clients connect (default: all)")
}

// chosen returns the resources that the flags select. A script may pass an empty name for a flag that it does not use.
func (r *aclResources) chosen() ([]acl.Resource, error) {
	list := slices.DeleteFunc(slices.Clone(r.named), func(one acl.Resource) bool { return one.Name == "" })
	if r.cluster {
		list = append(list, acl.Resource{Type: kmsg.ACLResourceTypeCluster, Name: authz.ClusterName})
	}
	isUser := func(one acl.Resource) bool { return one.Type == kmsg.ACLResourceTypeUser }
	if hasSeveralResourceTypes(list) && slices.ContainsFunc(list, isUser) {
		return nil, human.Usage("--user names the owner of delegation tokens, and goes with no other resource; write a principal as User:NAME")
	}
	return list, nil
}

func hasSeveralResourceTypes(list []acl.Resource) bool {
	return slices.ContainsFunc(list, func(one acl.Resource) bool { return one.Type != list[0].Type })
}

// pattern returns the pattern type for one of the chosen resources, or `otherwise` if it is no prefix.
func (r *aclResources) pattern(of acl.Resource, otherwise kmsg.ACLResourcePatternType) kmsg.ACLResourcePatternType {
	isForOthers := of.Type == kmsg.ACLResourceTypeCluster && len(r.named) > 0
	if r.prefixed && !isForOthers {
		return kmsg.ACLResourcePatternTypePrefixed
	}
	return otherwise
}

// filters returns a filter for each chosen resource, or one for all resources if none is chosen.
func (r *aclResources) filters(unprefixed kmsg.ACLResourcePatternType) (out []acl.Filter, _ error) {
	list, err := r.chosen()
	f := acl.AnyEntry()
	if r.host != "" {
		f.Host = &r.host
	}
	if len(list) == 0 {
		f.ResourcePatternType = r.pattern(acl.Resource{}, unprefixed)
		return []acl.Filter{f}, err
	}
	for _, one := range list {
		f.ResourceType, f.ResourceName, f.ResourcePatternType = one.Type, &one.Name, r.pattern(one, unprefixed)
		out = append(out, f)
	}
	return out, nil
}

// entries returns an entry for each resource and operation. Of several types of resources, each gets only the operations that it has.
func (r *aclResources) entries(permission kmsg.ACLPermissionType, principal string, words []string) (out []kmsg.CreateACLsRequestCreation, _ error) {
	list, err := r.chosen()
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, human.Usage("say what the entry is about, for example with --topic")
	}
	fits := func(one acl.Resource, op kmsg.ACLOperation) bool {
		return !hasSeveralResourceTypes(list) || op == kmsg.ACLOperationAll || slices.Contains(acl.OperationsOn(one.Type), op)
	}
	var operations []kmsg.ACLOperation
	for _, word := range words {
		op, err := acl.ParseOperation(word)
		if err != nil {
			return nil, human.AsUsage(err)
		}
		if !slices.ContainsFunc(list, func(one acl.Resource) bool { return fits(one, op) }) {
			return nil, human.Usage("none of these resources has the operation %s; leave it out", word)
		}
		operations = append(operations, op)
	}
	for _, one := range list {
		before := len(out)
		for _, op := range operations {
			if fits(one, op) {
				out = append(out, kmsg.CreateACLsRequestCreation{ResourceType: one.Type, ResourceName: one.Name, Operation: op, PermissionType: permission,
					ResourcePatternType: r.pattern(one, kmsg.ACLResourcePatternTypeLiteral), Principal: principal, Host: cmp.Or(r.host, "*")})
			}
		}
		if len(out) == before {
			var fitting []string
			for _, op := range acl.OperationsOn(one.Type) {
				fitting = append(fitting, acl.OperationWord(op))
			}
			return nil, human.Usage("--%s has none of these operations: add one of %s",
				aclWord(one.Type.String()), strings.Join(fitting, ", "))
		}
	}
	return out, nil
}

// aclWord returns a constant of Kafka as a command has it: alter-configs for ALTER_CONFIGS.
func aclWord(constant string) string { return strings.ReplaceAll(strings.ToLower(constant), "_", "-") }
