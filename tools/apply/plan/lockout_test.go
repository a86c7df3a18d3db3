package plan

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLockout(t *testing.T) {
	const (
		administrator = 1<<kmsg.ACLOperationAlter | 1<<kmsg.ACLOperationDescribe
		superUser     = -1

		ciAlters     = "\n- {principal: User:ci, operations: alter, cluster: true}"
		opsAlter     = "\n- {principal: Group:ops, operations: alter, cluster: true}"
		allAlter     = "\n- {principal: 'User:*', operations: alter, cluster: true}"
		openCluster  = "\n- {principal: 'User:*', operations: all, cluster: true}"
		openTopics   = "\n- {principal: 'User:*', operations: all, topic: '*'}"
		openGroups   = "\n- {principal: 'User:*', operations: all, group: '*'}"
		denyTopic    = "\n- {principal: 'User:*', operations: all, topic: t, permission: deny}"
		usual        = ciAlters + openTopics + openGroups
		rejectsTopic = "f:4: DENY User:* ALL on TOPIC t could lock out "
	)
	deny := func(keys string) string { return "\n- {permission: deny, " + keys + "}" }
	for name, c := range map[string]struct {
		caller            string
		operations        int32
		present, declared string
		want              string
	}{
		"a declared topic": {"ci", administrator, usual, denyTopic, rejectsTopic + "User:ci, which needs DESCRIBE on t…"},
		"the settings of a queue": {"ci", administrator, usual, deny("principal: User:ci, operations: describe-configs, group: q, prefixed: true"),
			"f:4: DENY User:ci DESCRIBE_CONFIGS on GROUP q (prefix) could lock out…"},
		"an address that may be the caller's": {"ci", administrator, usual, deny("principal: User:ci, operations: all, topic: t, host: 10.0.0.0/8"),
			"f:4: DENY User:ci ALL on TOPIC t from 10.0.0.0/8 could lock out…"},
		"a right that no run needs": {"ci", administrator, usual, deny("principal: 'User:*', operations: read, topic: t"), "+ acl DENY…"},
		"an undeclared topic":       {"ci", administrator, usual, deny("principal: 'User:*', operations: all, topic: other"), "+ acl DENY…"},
		"a caller with a token":     {"", administrator, opsAlter + openTopics, denyTopic, rejectsTopic + "Group:ops…"},
		"a super user":              {"root", superUser, usual, denyTopic + openTopics + openGroups + ciAlters, "+ acl DENY…"},
		"a super user with an ACL":  {"ci", superUser, usual, denyTopic + openTopics + openGroups, "+ acl DENY…"},
		"an unknown super user":     {"", superUser, usual, denyTopic + openTopics + openGroups, "+ acl DENY…"},
		"node on an open cluster":   {"node", superUser, openCluster + openTopics, denyTopic, "+ acl DENY…"},
		"the nodes": {"root", superUser, "\n- {principal: User:broker, operations: cluster-action, cluster: true}",
			deny("principal: 'User:*', operations: all, cluster: true"), "f:4: DENY User:* ALL on CLUSTER kafka-cluster could lock out User:broker…"},

		"needed grants are kept":          {"ci", administrator, allAlter + openTopics + openGroups, " []", ""},
		"a super user needs no grant":     {"node", superUser, openTopics, " []", "- acl ALLOW User:* ALL on TOPIC *"},
		"a grant that no run needs":       {"ci", administrator, allAlter + "\n- {principal: 'User:*', operations: read, topic: other}", " []", "- acl ALLOW User:* READ on TOPIC other"},
		"one of two grants is enough":     {"ci", administrator, ciAlters + openTopics + "\n- {principal: 'User:*', operations: all, topic: t}", " []", "- acl ALLOW User:* ALL on TOPIC t"},
		"a new grant replaces an old one": {"ci", administrator, ciAlters + openTopics, "\n- {principal: User:ci, operations: all, topic: t}", "+ acl ALLOW User:ci ALL on TOPIC t\n- acl ALLOW User:* ALL on TOPIC *"},
	} {
		s := &State{Topics: map[string]Topic{"t": {}}, Queues: map[string]Queue{"q": {Topics: []string{"t"}}}, CallerOperations: c.operations}
		for _, a := range parse(t, "acls:"+c.present).ACLs {
			s.ACLs = append(s.ACLs, a.Bindings()...)
		}
		f := parse(t, "topics: [{name: t}]\nqueues: [{name: q, topics: t}]\nacls:"+c.declared)
		expect(t, name, outcome(f, s, Options{Prune: []string{ACLs}, Scope: []string{Everything}, Caller: c.caller}), c.want)
	}
}
