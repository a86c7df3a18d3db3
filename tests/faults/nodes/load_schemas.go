package nodes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

const schemasWorkload = "schemas"

// startSchemas registers schemas at every broker, reads each at the next one, and deletes some permanently. The cleaner compacts
// _schemas meanwhile. No id and no version may stand for two schemas, and no broker may miss an acknowledged one.
func startSchemas(r *run) (func() error, error) {
	s := &schemaLoad{r: r, ids: map[int]string{}, versions: map[int]string{},
		web: http.Client{Transport: &http.Transport{DialContext: r.dial, DialTLSContext: r.dial, DisableKeepAlives: true}}}
	err := r.retry("the first schema", func(ctx context.Context) error {
		if err := s.cycle(ctx, 1, 0); err != nil {
			return err
		}
		return s.configure(ctx, "segment.ms", ms(r.session()), "delete.retention.ms", ms(20*r.session()), "min.cleanable.dirty.ratio", "0.1",
			"min.insync.replicas", fmt.Sprint(min(2, r.replicas())), "gregor.deletion.protection", "false") // the run ends by deleting all topics
	})
	anywhere := r.watch(&progress{name: "the registration of schemas"})
	for _, broker := range r.brokers() {
		n := 0
		r.write(func(ctx context.Context) {
			r.every(ctx, r.timeout/2, func(ctx context.Context) {
				n++
				if begun := r.now(); s.cycle(ctx, broker, n) == nil {
					anywhere.mark(begun)
				}
			})
		})
	}
	return s.judge, err
}

type schemaLoad struct {
	r   *run
	web http.Client

	mu            sync.Mutex
	ids, versions map[int]string // acknowledged schemas; the versions are those of the subject "shared"
}

type registered struct {
	ID, Version int
	Schema      string
}

func (s *schemaLoad) configure(ctx context.Context, pairs ...string) error {
	var changes []kadm.AlterConfig
	for pair := range slices.Chunk(pairs, 2) {
		changes = append(changes, kadm.AlterConfig{Name: pair[0], Value: &pair[1]})
	}
	results, err := s.r.admin.AlterTopicConfigs(ctx, changes, ids.SchemasTopic)
	if err != nil {
		return err
	}
	return results[0].Err
}

// send reports every refusal as a violation, except for a timeout.
func (s *schemaLoad) send(ctx context.Context, broker int, method, path, body string, into any) error {
	req, err := http.NewRequestWithContext(ctx, method, s.r.cluster.Addresses(broker).Registry+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.SetBasicAuth(appUser, load.Secret)
	resp, err := s.web.Do(req)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode == http.StatusOK {
		return cmp.Or(err, json.Unmarshal(text, into))
	}
	if !bytes.Contains(text, []byte(`"error_code":50002`)) {
		s.r.violate("registry-error: broker %d answers %s %s with %s", broker, method, path, text)
	}
	return errors.New(string(text))
}

// cycle returns the error of its registration.
func (s *schemaLoad) cycle(ctx context.Context, broker, n int) error {
	subject, kept := "/subjects/shared", n%2 == 0
	if !kept {
		subject += fmt.Sprintf("-%d-%d", broker, n)
	}
	var got, read registered
	schema := fmt.Sprintf(`{"type":"string","of":"%d-%d"}`, broker, n)
	if err := s.send(ctx, broker, "POST", subject+"/versions", fmt.Sprintf(`{"schema":%q}`, schema), &got); err != nil {
		return err
	}
	if s.note("id", s.ids, got.ID, schema); kept {
		s.note("version", s.versions, got.Version, schema)
	}
	ctx, cancel := context.WithTimeout(ctx, s.r.timeout)
	defer cancel()
	if s.send(ctx, broker%s.r.size[brokers]+1, "GET", fmt.Sprint("/schemas/ids/", got.ID), "", &read) == nil {
		s.note("id", s.ids, got.ID, read.Schema)
	}
	if !kept && s.send(ctx, broker, "DELETE", subject, "", new(any)) == nil {
		_ = s.send(ctx, broker, "DELETE", subject+"?permanent=true", "", new(any)) // the subject may remain
	}
	return nil
}

func (s *schemaLoad) note(kind string, known map[int]string, number int, schema string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other, used := known[number]; used && other != schema {
		s.r.violate("two-schemas: %s %d stands for %s and for %s", kind, number, other, schema)
	}
	known[number] = schema
}

// judge checks that every broker has each acknowledged version once.
func (s *schemaLoad) judge() error {
	s.r.say("%d schemas were registered", len(s.ids))
	for _, broker := range s.r.brokers() {
		var all []registered
		if err := s.r.retry("the list of schemas", func(ctx context.Context) error { return s.send(ctx, broker, "GET", "/schemas", "", &all) }); err != nil {
			return err
		}
		found := map[string][]int{}
		for _, v := range all {
			s.note("id", s.ids, v.ID, v.Schema)
			found[v.Schema] = append(found[v.Schema], v.Version)
		}
		for version, schema := range s.versions {
			if !slices.Equal(found[schema], []int{version}) {
				s.r.violate("lost-schema: %s was version %d, but broker %d has it as %v", schema, version, broker, found[schema])
			}
		}
	}
	return nil
}
