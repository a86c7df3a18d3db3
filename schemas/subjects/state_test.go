package subjects

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/schemas"
)

// compacted returns the last record of each key, without tombstones.
func compacted(log []Record) (out []Record) {
	for i, r := range log {
		if r.Value != nil && !slices.ContainsFunc(log[i+1:], func(later Record) bool { return bytes.Equal(later.Key, r.Key) }) {
			out = append(out, r)
		}
	}
	return out
}

func describe(s *State) string {
	return string(Marshal([]any{slices.Collect(treesOf(s).bySubject.Scan), slices.Collect(treesOf(s).byID.Scan), slices.Collect(treesOf(s).byGUID.Scan), treesOf(s).uses.Len(), maps.Collect(treesOf(s).configs.Scan), maps.Collect(treesOf(s).modes.Scan), s.Contexts(), maps.Collect(treesOf(s).highestIDs.Scan)}))
}

func TestCompactionChangesNothingAndFreesNoID(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var log []Record
		s, given := NewState(), map[string]string{}
		pick := func(n int32) int32 { return rapid.Int32Range(0, n-1).Draw(t, "choice") }
		names := []string{"a", "b", ":.c:a"}
		for range 60 {
			var records []Record
			var err error
			switch subject := names[pick(3)]; pick(7) {
			case 1:
				_, records, err = s.DeleteSubject(subject, pick(2) == 0)
			case 2:
				_, records, err = s.DeleteVersion(subject, 1+pick(3), pick(2) == 0)
			case 3:
				records, err = s.SetMode(subject, []string{readWrite, Import}[pick(2)], pick(2) == 0)
			default:
				r := Request{Subject: subject, Parser: schemas.Parse, Schema: Schema{Text: fmt.Sprintf(`{"type":"int","n":%d}`, pick(6))}}
				if pick(5) == 4 {
					r.References = []Reference{{"r", names[pick(3)], Latest}}
				}
				if s.modeFor(subject) == Import {
					r.ID, r.Version = new(pick(8)), pick(4)
				}
				var v *Version
				if v, records, err = s.Register(r); err == nil {
					id := fmt.Sprint(contextOf(subject), v.ID)
					if r.ID == nil && cmp.Or(given[id], v.digest()) != v.digest() {
						t.Fatalf("id %s was given to two schemas", id)
					}
					given[id] = v.digest()
				}
			}
			if err != nil {
				continue
			}
			log = compacted(append(log, records...))
			restarted := NewState()
			for state, list := range map[*State][]Record{s: records, restarted: log} {
				for _, r := range list {
					if err := state.Apply(0, r); err != nil {
						t.Fatalf("%s: %v", r, err)
					}
				}
			}
			if got, want := describe(restarted), describe(s); got != want {
				t.Fatalf("after compaction:\n%s\nbefore:\n%s", got, want)
			}
			if pick(2) == 0 {
				s = restarted
			}
		}
	})
}

func FuzzApply(f *testing.F) {
	f.Add(`{"keytype":"SCHEMA","subject":"s","version":1}`, `{"id":1,"schema":"\"int\"","references":[{"subject":"s","version":1}],"metadata":{"properties":{"a":1}}}`)
	f.Add(`{"keytype":"CONFIG"}`, `{"defaultRuleSet":{"domainRules":[{"tags":["a"]}]},"compatibilityGroup":"a"}`)
	f.Add(`{"keytype":"NOOP","subject":":*:gregor.used.id.1"}`, `{"id":2147483647}`)
	f.Fuzz(func(t *testing.T, key, value string) {
		s := NewState()
		_ = s.Apply(0, Record{[]byte(key), []byte(value)})
		if v, _, err := s.Register(Request{Subject: "s", Parser: schemas.Parse, Schema: Schema{Text: `"long"`}}); err == nil && (v.ID < 0 || v.Number < 0) {
			t.Errorf("registered as %+v", v)
		}
		_, _, _ = s.DeleteSubject("s", true)
	})
}
