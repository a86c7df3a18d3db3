// Package registry has the console's pages for the subjects of a schema registry.
package registry

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	subjectPath = "/schemas/subject"
	// nearVersions is the number of versions on each side of the shown one that have a link.
	nearVersions = 10
)

// Add adds the routes of this package. A subject is a parameter, because its name can have any character.
func Add(s *web.Site) {
	for path, page := range map[string]func(*web.Request, *schema.Registry) (web.View, error){web.Schemas.URL: list, subjectPath: subject, "/schemas/id": byID} {
		s.Page(path, func(r *web.Request) (web.View, error) {
			registry, err := r.OpenRegistry(r.Context())
			if errors.Is(err, schema.ErrNoRegistry) {
				return web.View{Title: web.Schemas.Text, Body: noRegistry(err)}, nil
			} else if err != nil {
				return web.View{}, err
			}
			return page(r, registry)
		})
	}
}

func versionURL(subject string, version int) string {
	return web.URL(subjectPath, "name", subject, "version", web.ID(version))
}

func list(r *web.Request, registry *schema.Registry) (web.View, error) {
	names, err := registry.Subjects(r.Context())
	if err != nil {
		return web.View{}, err
	}
	names, paging := web.List(r, names, func(name string) string { return name }, nil)
	rows, err := registry.Newest(r.Context(), names)
	return web.View{Title: web.Schemas.Text, Body: listPage(r, rows, paging, err)}, nil
}

// history is a version with its place among the others.
type history struct {
	schema.Version
	level   string
	near    []int // with the first and the last version
	against int   // the version that changes begins at; 0 if there is none
	changes []line
}

func subject(r *web.Request, registry *schema.Registry) (web.View, error) {
	ctx, name := r.Context(), r.Param("name")
	number, err := schema.ParseVersion(r.Param("version"))
	against, badAgainst := schema.ParseVersion(r.Param("against"))
	if name == "" {
		err = web.Invalid("name: write a subject.")
	}
	var h history
	if err = cmp.Or(err, badAgainst); err == nil {
		h.Version, err = registry.Version(ctx, name, number)
	}
	if err != nil {
		return web.View{}, err
	}
	numbers, err := registry.Numbers(ctx, name)
	position := slices.Index(numbers, h.Version.Version)
	for i, n := range numbers {
		if i == 0 || i == len(numbers)-1 || max(i-position, position-i) <= nearVersions {
			h.near = append(h.near, n)
		}
	}
	if r.Param("against") == "" && position > 0 {
		against = numbers[position-1]
	}
	if err == nil && (r.Param("against") != "" || position > 0) {
		var older schema.Version
		older, err = registry.Version(ctx, name, against)
		h.against, h.changes = older.Version, difference(readable(older), readable(h.Version))
	}
	compatibility, unknown := registry.Compatibility(ctx, name)
	if h.level = compatibility.Level; unknown != nil { // the page is useful also without it
		h.level = "Not known: " + unknown.Error()
	}
	return web.View{Title: name, Parents: []web.Link{web.Schemas}, Body: subjectPage(r, h)}, err
}

// readable returns a schema as a page shows it.
func readable(v schema.Version) string { return rawjson.Readable([]byte(v.Indented()), false) }

func byID(r *web.Request, registry *schema.Registry) (web.View, error) {
	id, err := schema.ParseID(r.Param("id"))
	if err != nil {
		return web.View{}, err
	}
	v, err := registry.ByID(r.Context(), id, r.Param("subject"))
	if err == nil && v.Subject != "" {
		if _, gone := registry.Version(r.Context(), v.Subject, v.Version); schema.Status(gone) == http.StatusNotFound {
			v.Version = 0 // a deleted version has no page
		}
	}
	return web.View{Title: "Schema " + id.String(), Parents: []web.Link{web.Schemas}, Body: idPage(r, v, id.String())}, err
}
