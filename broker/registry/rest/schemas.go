package rest

import (
	"cmp"
	"encoding/hex"
	"iter"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// This file has the requests below /schemas.

// schemaReply is a schema, with its place in a subject if the request names one.
type schemaReply struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      *int32 `json:"id,omitempty"`
	GUID    string `json:"guid,omitempty"`
	subjects.Schema
	Deleted bool  `json:"deleted,omitempty"`
	MaxID   int32 `json:"maxId,omitempty"`
}

func replyOf(v *subjects.Version) schemaReply {
	guid := schemas.ID{GUID: v.GUID, IsGUID: true}
	reply := schemaReply{Subject: v.Subject, Version: v.Number, ID: &v.ID, GUID: guid.String(), Schema: v.Schema, Deleted: v.Deleted}
	reply.Format, reply.RuleSet = cmp.Or(v.Format, schemas.Avro), v.RuleSet.Completed()
	return reply
}

// formatted applies the parameters format and referenceFormat to the result of a query.
func (c *call) formatted(v *subjects.Version, err error) (schemaReply, error) {
	if err != nil {
		return schemaReply{}, err
	}
	reply := replyOf(v)
	if c.query.Get("referenceFormat") == "qualified" {
		reply.References = slices.Clone(v.References)
		for i, r := range v.References {
			reply.References[i].Subject = subjects.Qualify(r.Subject, v.Subject)
		}
	}
	if format := c.query.Get("format"); format != "" {
		parsed, err := c.state.Parse(c.parser, v.Subject, &v.Schema)
		if err != nil {
			return reply, err
		}
		reply.Text = parsed.Formatted(format)
	}
	return reply, nil
}

// listed returns the readable versions that the parameters select, or the newest one of each subject.
// It must not be called while a page is written, because mayRead needs the parser of the decision.
func (c *call) listed(newestOnly bool) []*subjects.Version {
	prefix, f := c.qualify(cmp.Or(c.query.Get("subjectPrefix"), c.context, ":*:")), c.filter()
	var readable []*subjects.Version
	subject, allowed := "", false
	for v := range c.state.WithPrefix(prefix, f) {
		if newestOnly {
			if newest, _ := c.state.Version(v.Subject, subjects.Latest, f); newest != v {
				continue
			}
		}
		if v.Subject != subject {
			subject, allowed = v.Subject, c.mayRead(v.Subject)
		}
		if allowed {
			readable = append(readable, v)
		}
	}
	return readable
}

func listSchemas(c *call) (any, error) {
	versions := c.listed(c.flag("latestOnly"))
	return page(c, func(yield func(schemaReply) bool) {
		slices.Values(versions)(func(v *subjects.Version) bool { return yield(replyOf(v)) })
	})
}

// withID iterates over the versions that have the id or the GUID of the path.
func (c *call) withID() (iter.Seq[*subjects.Version], error) {
	if text, ok := c.path["GUID"]; ok {
		guid, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		if err != nil || len(guid) != 16 {
			return nil, c.errNoSchema()
		}
		return c.state.Everywhere(schemas.ID{GUID: [16]byte(guid), IsGUID: true}), nil
	}
	number, err := strconv.ParseInt(c.path["ID"], 10, 32)
	if err != nil {
		return nil, statusError(http.StatusNotFound)
	}
	id := schemas.ID{Number: int32(number)}
	return c.state.InContext(id, c.state.ContextOfID(id, c.state.ResolveAlias(c.qualify(c.query.Get("subject"))))), nil
}

func (c *call) errNoSchema() error {
	return subjects.Errorf(subjects.NoSchema, "Schema %s not found", c.path["ID"]+c.path["GUID"])
}

// holders returns between one and limit readable versions with the id of the path.
func (c *call) holders(limit int) (readable []*subjects.Version, _ error) {
	all, err := c.withID()
	if err != nil {
		return nil, err
	}
	var hidden *subjects.Version
	for v := range all {
		if !c.mayRead(v.Subject) {
			hidden = v
		} else if readable = append(readable, v); len(readable) == limit {
			break
		}
	}
	switch {
	case len(readable) > 0:
		return readable, nil
	case hidden == nil:
		return nil, c.errNoSchema()
	}
	_ = c.require(opDescribe, hidden.Subject) // for the audit log; the client must not learn the subject
	return nil, subjects.Errorf(subjects.Forbidden, "%s may read no subject that has this schema. "+
		"'gregor schema get --id %s -o json' shows the subject to an administrator. For TOPIC-value, TOPIC-key or TOPIC-RECORD, "+
		"allow DESCRIBE on the topic TOPIC; for any other, such as a record's name, on a topic with the name of the subject.",
		c.client.Principal, c.path["ID"]+c.path["GUID"])
}

func (c *call) holder() (*subjects.Version, error) {
	found, err := c.holders(1)
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

func schemaByID(c *call) (any, error) {
	v, err := c.formatted(c.holder())
	reply := schemaReply{GUID: v.GUID, Schema: v.Schema}
	if in, _ := subjects.Split(v.Subject); c.flag("fetchMaxId") {
		reply.MaxID = c.state.HighestID(in)
	}
	return reply, err
}

func textByID(c *call) (any, error) {
	v, err := c.formatted(c.holder())
	return rawText(v.Text), err
}

// listHolders lists a value for each holder that a filter admits, without repeating it.
func listHolders[T comparable](c *call, f subjects.Filter, value func(*subjects.Version) T) (any, error) {
	found, err := c.holders(math.MaxInt)
	if err != nil {
		return nil, err
	}
	var values []T
	for _, v := range found {
		if f.Admits(v) {
			values = append(values, value(v))
		}
	}
	return page(c, slices.Values(slices.Compact(values)))
}

func subjectsByID(c *call) (any, error) {
	return listHolders(c, c.filter(), func(v *subjects.Version) string { return v.Subject })
}

func versionsByID(c *call) (any, error) {
	type place struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	return listHolders(c, c.filter(), func(v *subjects.Version) place { return place{v.Subject, v.Number} })
}

func idsByGUID(c *call) (any, error) {
	type contextID struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	return listHolders(c, subjects.WithDeleted, func(v *subjects.Version) contextID {
		in, _ := subjects.Split(v.Subject)
		return contextID{in, v.ID}
	})
}
