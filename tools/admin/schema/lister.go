package schema

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

const (
	// pageSize is the most that Confluent's registry returns by default.
	pageSize = 1000
	// The pause after HTTP 429 doubles between these two, so that a request is given up after about a minute.
	firstPause, lastPause = 250 * time.Millisecond, 32 * time.Second
)

// lister reads all versions of a registry, also if it has only an early part of Confluent's API.
type lister struct {
	api         *sr.Client
	allContexts sr.Param // empty unless there are several
	bySubject   bool     // the registry lacks GET /schemas
}

func newLister(ctx context.Context, r *Registry) (*lister, error) {
	l := &lister{api: r.api}
	var contexts []string
	err := l.get(ctx, "/contexts", &contexts)
	if slices.ContainsFunc(contexts, func(name string) bool { return name != subjects.DefaultContext }) {
		l.allContexts = sr.SubjectPrefix(":*:")
	}
	return l, unlessMissing(err)
}

// get waits while the registry limits the rate of requests.
func (l *lister) get(ctx context.Context, path string, into any, params ...sr.Param) error {
	for pause := firstPause; ; pause *= 2 {
		err := l.api.Do(sr.WithParams(ctx, params...), http.MethodGet, strings.TrimSuffix(path, "/"), nil, into)
		if httpStatus(err) != http.StatusTooManyRequests || pause > lastPause || !sleep.For(ctx, pause) {
			return err
		}
	}
}

func httpStatus(err error) int {
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
		return refusal.StatusCode
	}
	return 0
}

// unlessMissing returns nil if the registry lacks a thing, or the request for it.
func unlessMissing(err error) error {
	switch httpStatus(err) {
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return nil
	}
	return err
}

func inParallel(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelRequests)
	for i := range n {
		group.Go(func() error { return f(ctx, i) })
	}
	return group.Wait()
}

// pages reads a list until a page has nothing new. A registry may return fewer elements than were asked for, or ignore the offset.
func pages[T any, K comparable](ctx context.Context, l *lister, path string, key func(T) K, params ...sr.Param) (all []T, _ error) {
	seen := map[K]bool{}
	for offset, limit := 0, pageSize; ; {
		var page []T
		err := l.get(ctx, path, &page, append(slices.Clip(params), sr.Offset(offset), sr.Limit(limit))...)
		if _, isLarge := errors.AsType[*http.MaxBytesError](err); isLarge && limit > 1 {
			limit /= 10
			continue
		}
		before := len(all)
		for _, element := range page {
			if k := key(element); !seen[k] {
				seen[k] = true
				all = append(all, element)
			}
		}
		if err != nil || len(all) == before {
			return all, err
		}
		offset += len(page)
	}
}

func itself[T any](value T) T { return value }

// place identifies a version.
type place struct {
	subject string
	number  int32
}

func placeOf(v subjects.Version) place { return place{v.Subject, v.Number} }

// summary returns a hash of the newest version of each subject. If the registry cannot list these, it sets bySubject, and
// hashes only the names.
func (l *lister) summary(ctx context.Context) (sum [sha256.Size]byte, _ error) {
	newest, err := pages(ctx, l, "/schemas", placeOf, l.allContexts, sr.LatestOnly)
	var lines []string
	for _, v := range newest {
		lines = append(lines, fmt.Sprintln(v.Subject, v.Number, v.ID))
	}
	l.bySubject = err != nil && unlessMissing(err) == nil
	if l.bySubject {
		lines, err = pages(ctx, l, "/subjects", itself[string], l.allContexts)
	}
	slices.Sort(lines)
	return sha256.Sum256(fmt.Append(nil, lines)), err
}

// versions returns all versions. It reads two lists, because most registries do not mark the soft-deleted ones.
func (l *lister) versions(ctx context.Context) (out []*subjects.Version, _ error) {
	if l.bySubject {
		return l.versionsBySubject(ctx)
	}
	all, err := pages(ctx, l, "/schemas", placeOf, l.allContexts, sr.ShowDeleted)
	if err != nil {
		return nil, err
	}
	live, err := pages(ctx, l, "/schemas", placeOf, l.allContexts)
	isLive := map[place]bool{}
	for _, v := range live {
		isLive[placeOf(v)] = true
		out = append(out, &v)
	}
	for _, v := range all {
		if !isLive[placeOf(v)] {
			v.Deleted = true
			out = append(out, &v)
		}
	}
	return out, err
}

func (l *lister) versionsBySubject(ctx context.Context) ([]*subjects.Version, error) {
	names, err := pages(ctx, l, "/subjects", itself[string], l.allContexts, sr.ShowDeleted)
	if err != nil {
		return nil, err
	}
	found := make([][]*subjects.Version, len(names))
	err = inParallel(ctx, len(names), func(ctx context.Context, i int) (err error) {
		found[i], err = l.versionsOf(ctx, names[i])
		return err
	})
	return slices.Concat(found...), err
}

// versionsOf leaves out what is deleted permanently while it reads.
func (l *lister) versionsOf(ctx context.Context, subject string) (out []*subjects.Version, _ error) {
	path := "/subjects/" + url.PathEscape(subject) + "/versions"
	var all, live []int32
	if err := unlessMissing(l.get(ctx, path, &all, sr.ShowDeleted)); err != nil {
		return nil, err
	}
	if err := unlessMissing(l.get(ctx, path, &live)); err != nil {
		return nil, err
	}
	for _, number := range all {
		v := new(subjects.Version)
		err := l.get(ctx, fmt.Sprint(path, "/", number), v, sr.ShowDeleted)
		if unlessMissing(err) != nil {
			return nil, err
		}
		if err == nil {
			v.Subject, v.Deleted = subject, !slices.Contains(live, number)
			out = append(out, v)
		}
	}
	return out, nil
}
