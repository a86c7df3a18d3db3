package cli

import (
	"fmt"
	"strings"
)

// permissions are the operations that a command needs on each type of resource, with blanks between them. DESCRIBE is
// left out where READ, WRITE, DELETE or ALTER implies it, and DESCRIBE_CONFIGS where ALTER_CONFIGS does.
type permissions struct{ topic, group, transactionalID, cluster string }

var (
	toMoveReplicas = permissions{topic: "describe alter-configs", cluster: "alter alter-configs"}
	toAlterCluster = permissions{topic: "describe", cluster: "alter"}
	toAlterConfigs = permissions{topic: "alter-configs", group: "alter-configs", cluster: "alter-configs"}
	toDescribe     = permissions{topic: "describe", group: "describe", transactionalID: "describe", cluster: "describe"}
)

// needs has the permissions of the commands. A command without an entry has that of its parent.
var needs = map[string]permissions{
	"acl":                  toAlterCluster,
	"acl list":             toDescribe,
	"acl who":              toDescribe,
	"apply":                {topic: "describe describe-configs create read alter alter-configs", group: "read alter-configs", cluster: "describe alter alter-configs"},
	"audit":                {topic: "read", cluster: "describe"},
	"backup":               {topic: "read describe-configs", group: "describe describe-configs", cluster: "alter describe-configs cluster-action"},
	"bench":                {topic: "create write read delete"},
	"chart":                {topic: "describe", cluster: "alter alter-configs"},
	"check":                {topic: "read describe-configs"},
	"cluster":              toAlterCluster,
	"cluster balance":      toMoveReplicas,
	"cluster brokers":      toDescribe,
	"cluster drain":        toMoveReplicas,
	"cluster features":     toDescribe,
	"cluster moves":        toMoveReplicas,
	"cluster wait":         {topic: "describe describe-configs", cluster: "describe"},
	"config":               toAlterConfigs,
	"config show":          {topic: "describe-configs", group: "describe-configs", cluster: "describe-configs"},
	"consume":              {topic: "read", group: "read"},
	"console":              toDescribe,
	"doctor":               toDescribe,
	"export":               {topic: "describe describe-configs", group: "describe describe-configs", cluster: "describe describe-configs"},
	"group":                toDescribe,
	"group delete":         {topic: "describe", group: "delete"},
	"group remove-topic":   {topic: "read", group: "delete"},
	"group reset":          {topic: "read", group: "read"},
	"logdir":               {cluster: "describe alter-configs"},
	"logdir list":          toDescribe,
	"logdir move":          toAlterCluster,
	"mirror":               {topic: "read describe-configs", group: "describe describe-configs", cluster: "describe describe-configs"},
	"mirror status":        {topic: "describe describe-configs", group: "describe"},
	"produce":              {topic: "write", cluster: "idempotent-write"},
	"quorum":               toDescribe,
	"quorum add":           toAlterCluster,
	"quorum remove":        toAlterCluster,
	"quota":                toAlterConfigs,
	"quota list":           {cluster: "describe-configs"},
	"restore":              {topic: "create read write delete alter-configs", group: "read alter-configs", cluster: "create alter alter-configs cluster-action"},
	"schema":               {topic: "describe", cluster: "describe-configs"},
	"schema delete":        {topic: "delete", cluster: "describe-configs"},
	"schema register":      {topic: "write", cluster: "describe-configs"},
	"share":                toDescribe,
	"share create":         {topic: "read create alter-configs", group: "read alter-configs"},
	"share delete":         {group: "delete alter-configs"},
	"share pause":          {group: "describe describe-configs alter-configs"},
	"share resume":         {group: "describe describe-configs alter-configs"},
	"share redrive":        {topic: "read write describe-configs", group: "read describe-configs", transactionalID: "write"},
	"share remove-topic":   {topic: "read", group: "delete"},
	"share reset":          {topic: "read", group: "read"},
	"share retry":          {topic: "read", group: "read"},
	"share skip":           {topic: "read", group: "read"},
	"top":                  toDescribe,
	"topic":                {topic: "describe describe-configs", cluster: "describe"},
	"topic add-partitions": {topic: "alter"},
	"topic create":         {topic: "create describe"},
	"topic delete":         {topic: "delete", cluster: "describe"},
	"topic empty":          {topic: "delete describe-configs"},
	"topic set-replicas":   toMoveReplicas,
	"topic undelete":       {topic: "create read", cluster: "alter"},
	"txn":                  {topic: "read", transactionalID: "describe"},
	"txn abort":            {topic: "read", transactionalID: "write", cluster: "alter"},
	"user":                 toAlterCluster,
	"user list":            toDescribe,
}

// permissionsOf returns the permissions of a command such as "group delete".
func permissionsOf(command string) permissions {
	if p, ok := needs[command]; ok {
		return p
	}
	parent, _, _ := strings.Cut(command, " ")
	return needs[parent]
}

// grantFix says how to grant operations on a resource. The flag selects the resource in gregor acl.
func grantFix(operations, resource, flag string) string {
	if operations == "" {
		return fmt.Sprintf("the user is missing a permission on the %s; 'gregor acl list %s' shows its ACLs", resource, flag)
	}
	return fmt.Sprintf("the user needs %s on the %s (a DENY wins, and 'gregor acl who %s' shows it); "+
		"an administrator grants that with 'gregor acl allow User:NAME %s %s'",
		strings.ToUpper(strings.NewReplacer(" ", ", ", "-", "_").Replace(operations)), resource, flag, operations, flag)
}
