// Package spec reads and writes the file of gregor apply. It checks all that does not depend on a cluster.
//
//	spec     the entries of a file
//	nodes    YAML's mappings, lists and scalars, with their limits
//	parse    the keys of each entry
//	acl      converts between entries and Kafka's ACLs
//	format   writes a file
package spec

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/human"
)

// File is the content of one or more files. A list is nil if no file has that section.
// The names of the keys must not change, because users' files contain them.
type File struct {
	// TopicDefaults is only written. Parse stores the section in each Topic.
	TopicDefaults map[string]string `json:"topicDefaults,omitempty" yaml:"topicDefaults,omitempty"`

	Topics []Topic `json:"topics" yaml:"topics"`
	Queues []Queue `json:"queues" yaml:"queues"`
	Users  []User  `json:"users" yaml:"users"`
	ACLs   []ACL   `json:"acls" yaml:"acls"`
	Quotas []Quota `json:"quotas" yaml:"quotas"`
	// Empty names the files without an entry.
	Empty []string `json:"-" yaml:"-"`
}

// Topic is a topic. A count of 0 accepts any number, and gives a new topic the cluster's default.
type Topic struct {
	At         Position          `json:"-" yaml:"-"`
	Name       string            `json:"name" yaml:"name"`
	Partitions int               `json:"partitions,omitempty" yaml:"partitions,omitempty"`
	Replicas   int               `json:"replicas,omitempty" yaml:"replicas,omitempty"`
	Config     map[string]string `json:"config,omitempty" yaml:"config,omitempty"`
	// Defaults is the section topicDefaults of the topic's file. Several topics share the map.
	Defaults map[string]string `json:"-" yaml:"-"`
}

// Queue is a share group.
type Queue struct {
	At     Position          `json:"-" yaml:"-"`
	Name   string            `json:"name" yaml:"name"`
	Topics []string          `json:"topics,omitempty" yaml:"topics,omitempty"`
	From   string            `json:"-" yaml:"-"` // earliest, latest or ""
	Config map[string]string `json:"config,omitempty" yaml:"config,omitempty"`
	// TakesOver means that workers have created the group, which now becomes a new queue. Package plan sets it.
	TakesOver bool `json:"-" yaml:"-"`
}

// User is a SCRAM user. A user without a source for its password must exist already.
type User struct {
	At           Position `json:"-" yaml:"-"`
	Name         string   `json:"name" yaml:"name"`
	Mechanisms   []string `json:"mechanisms,omitempty" yaml:"mechanisms,omitempty"` // nil means both
	PasswordFile string   `json:"-" yaml:"-"`
	PasswordEnv  string   `json:"-" yaml:"-"`
	// KeepManualPassword protects a password that another tool has set.
	KeepManualPassword bool `json:"-" yaml:"-"`
	// Password is filled in by the caller of Parse.
	Password configs.Secret `json:"-" yaml:"-"`
}

// Quota contains the limits of one entity.
type Quota struct {
	At              Position          `json:"-" yaml:"-"`
	User            *string           `json:"user,omitempty" yaml:"user,omitempty"`
	DefaultUser     bool              `json:"defaultUser,omitempty" yaml:"defaultUser,omitempty"`
	ClientID        *string           `json:"clientId,omitempty" yaml:"clientId,omitempty"`
	DefaultClientID bool              `json:"defaultClientId,omitempty" yaml:"defaultClientId,omitempty"`
	IP              *string           `json:"ip,omitempty" yaml:"ip,omitempty"`
	DefaultIP       bool              `json:"defaultIp,omitempty" yaml:"defaultIp,omitempty"`
	Config          map[string]string `json:"config" yaml:"config"`
}

// QuotaOf returns an entry without limits.
func QuotaOf(e quota.Entity) Quota {
	isDefault := func(kind string) bool {
		name, has := e[kind]
		return has && name == nil
	}
	return Quota{
		User: e["user"], DefaultUser: isDefault("user"),
		ClientID: e["client-id"], DefaultClientID: isDefault("client-id"),
		IP: e["ip"], DefaultIP: isDefault("ip"),
		Config: map[string]string{},
	}
}

// Entity is the inverse of QuotaOf.
func (q Quota) Entity() quota.Entity {
	e := quota.Entity{}
	add := func(kind string, name *string, isDefault bool) {
		if name != nil || isDefault {
			e[kind] = name
		}
	}
	add("user", q.User, q.DefaultUser)
	add("client-id", q.ClientID, q.DefaultClientID)
	add("ip", q.IP, q.DefaultIP)
	return e
}

// Position is the place of an entry in a file.
type Position struct {
	File string
	Line int
	keys map[string]int // the lines of the entry's keys and settings
}

func (p Position) String() string { return fmt.Sprintf("%s:%d", p.File, p.Line) }

// Of returns the position of a key or a setting, or that of the entry if it lacks the key.
func (p Position) Of(key string) Position {
	return Position{File: p.File, Line: cmp.Or(p.keys[key], p.Line)}
}

// Sprintf returns one line that begins with the position, and is safe for a terminal.
func (p Position) Sprintf(format string, args ...any) string {
	return human.Text(p.String() + ": " + fmt.Sprintf(format, args...))
}

// maxProblems keeps the first problem on the screen if one mistake is repeated in each entry.
const maxProblems = 30

// Problems collects the mistakes in files, so that one run reports them together.
type Problems struct {
	lines   []error
	omitted int
}

// Add records a mistake. The text names the cause and the fix.
func (p *Problems) Add(at Position, format string, args ...any) {
	if len(p.lines) == maxProblems {
		p.omitted++
		return
	}
	p.lines = append(p.lines, errors.New(at.Sprintf(format, args...)))
}

// Err returns an error with one line for each mistake, or nil.
func (p *Problems) Err() error {
	lines := slices.Clone(p.lines)
	if p.omitted > 0 {
		lines = append(lines, fmt.Errorf("and %d more", p.omitted))
	}
	return errors.Join(lines...)
}
