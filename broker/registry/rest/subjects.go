package rest

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/schemas/subjects"
)

// This file has the requests below /subjects and /compatibility.

func listSubjects(c *call) (any, error) {
	deletedOnly := c.filter() == subjects.OnlyDeleted
	newest := c.listed(true)
	return page(c, func(yield func(string) bool) {
		for _, v := range newest {
			if deletedOnly {
				if live, _ := c.state.Version(v.Subject, subjects.Latest, subjects.Live); live != nil {
					continue
				}
			}
			if !yield(v.Subject) {
				return
			}
		}
	})
}

func listVersions(c *call) (any, error) {
	versions, err := c.state.Versions(c.subject, c.filter())
	if err != nil {
		return nil, err
	}
	numbers := subjects.Numbers(versions)
	for i, v := range versions {
		if v.Deleted && c.flag("deletedAsNegative") {
			numbers[i] = -v.Number
		}
	}
	return page(c, slices.Values(numbers))
}

func (c *call) version(f subjects.Filter) (*subjects.Version, error) {
	number, err := subjects.ParseVersion(c.path["VERSION"])
	if err != nil {
		return nil, err
	}
	return c.state.Version(c.subject, number, f)
}

func getVersion(c *call) (any, error) { return c.formatted(c.version(c.filter())) }

func textOfVersion(c *call) (any, error) {
	v, err := c.formatted(c.version(c.filter()))
	return rawText(v.Text), err
}

func versionByMetadata(c *call) (any, error) {
	keys, values, want := c.query["key"], c.query["value"], map[string]string{}
	for i := range min(len(keys), len(values)) {
		want[keys[i]] = values[i]
	}
	return c.formatted(c.state.WithProperties(c.subject, want, c.filter()))
}

func referrers(c *call) (any, error) {
	v, err := c.version(subjects.Live)
	if err != nil {
		if v, err = c.version(subjects.WithDeleted); err != nil {
			return nil, err
		}
	}
	var found []int32
	for _, by := range c.state.Referrers(v, c.filter()) {
		found = append(found, by.ID)
	}
	slices.Sort(found)
	return page(c, slices.Values(slices.Compact(found)))
}

// schemaRequest decodes the body. The client must be allowed to read what the schema references.
func (c *call) schemaRequest() (subjects.Request, error) {
	r := subjects.Request{Subject: c.subject, Normalize: c.flag("normalize"), Parser: c.parser}
	r.SkipsMapEntries = strings.HasPrefix(c.request.Header.Get("Confluent-Client-Version"), "javascript/")
	err := c.decode(&r)
	for i := 0; i < len(r.References) && err == nil; i++ {
		err = c.require(opDescribe, subjects.Qualify(r.References[i].Subject, c.subject))
	}
	return r, err
}

func lookUp(c *call) (any, error) {
	r, err := c.schemaRequest()
	if err != nil {
		return nil, err
	}
	return c.formatted(c.state.LookUp(r, c.filter()))
}

func register(c *call) (any, error) {
	r, err := c.schemaRequest()
	if err != nil {
		return nil, err
	}
	v, records, err := c.state.Register(r)
	reply, err := c.formatted(v, err)
	if r.IsDescriptor() && !c.query.Has("format") {
		// Python's client caches this answer under the id, and its deserializer can read only a descriptor.
		reply.Text = r.Text
	}
	// Another node may take the id first, whereas the GUID depends only on the schema.
	c.records, c.after, reply.Subject = records, object{"subject": c.subject, "guid": reply.GUID}, ""
	return reply, err
}

func checkCompatibility(c *call) (any, error) {
	var number int32
	r, err := c.schemaRequest()
	if text, named := c.path["VERSION"]; named && err == nil {
		number, err = subjects.ParseVersion(text)
	}
	if err != nil {
		return nil, err
	}
	problems, err := c.state.Check(r, number)
	if !c.flag("verbose") {
		return object{"is_compatible": len(problems) == 0}, err
	}
	if subjects.CodeOf(err) == subjects.BadSchema {
		problems, err = []string{err.Error()}, nil
	}
	return object{"is_compatible": len(problems) == 0, "messages": append([]string{}, problems...)}, err
}

func deleteSubject(c *call) (any, error) {
	numbers, records, err := c.state.DeleteSubject(c.subject, c.flag("permanent"))
	c.records, c.before = records, object{"subject": c.subject, "versions": numbers}
	return numbers, err
}

func deleteVersion(c *call) (any, error) {
	number, err := subjects.ParseVersion(c.path["VERSION"])
	if err == nil {
		number, c.records, err = c.state.DeleteVersion(c.subject, number, c.flag("permanent"))
	}
	if err == nil { // a repeated decision must not delete a second version as the latest
		c.path["VERSION"] = strconv.Itoa(int(number))
	}
	c.before = object{"subject": c.subject, "versions": []int32{number}}
	return number, err
}
