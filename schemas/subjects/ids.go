package subjects

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/schemas"
)

// Compaction removes all records of a permanently deleted schema, but topics may still have data with its id. So a record
// of the type NOOP, which other registries skip, keeps the id in use.

// usedIDName and an id form the subject in the key of that record.
const usedIDName = "gregor.used.id."

// usedID is the value of that record.
// New ids of the subject's context are above ID. The context "*" stands for all contexts.
type usedID struct {
	ID     int32  `json:"id"`
	Digest string `json:"sha256,omitempty"` // the same schema gets the id again
}

func (u usedID) subject(context string) string {
	return join(context, usedIDName+strconv.Itoa(int(u.ID)))
}

func (u usedID) record(context string) Record {
	return Record{Marshal(recordKey{Type: noopRecord, Subject: u.subject(context)}), Marshal(u)}
}

func (s *State) applyUsedID(subject string, value []byte) error {
	context, name := Split(subject)
	if !strings.HasPrefix(name, usedIDName) {
		return nil
	}
	var u usedID
	if err := json.Unmarshal(value, &u); err != nil {
		return err
	}
	s.applyID(context, u.ID)
	treesOf(s).retiredIDs.Set(join(context, u.Digest), u.ID)
	treesOf(s).retiredDigests.Set(subject, u.Digest)
	return nil
}

// applyID is raiseHighestID for the id of a record.
func (s *State) applyID(context string, id int32) bool {
	s.highestStored = max(s.highestStored, id)
	return s.raiseHighestID(context, id)
}

// HighestStoredID returns the highest id that the records of any context use or skip, or 0.
func (s *State) HighestStoredID() int32 { return s.highestStored }

// raiseHighestID reports whether id is higher than all earlier ones of the context.
func (s *State) raiseHighestID(context string, id int32) bool {
	highest, _ := treesOf(s).highestIDs.Get(context)
	if id > highest {
		treesOf(s).highestIDs.Set(context, id)
	}
	return id > highest
}

// HighestID returns the id after which the new ids of a context begin.
func (s *State) HighestID(context string) int32 {
	own, _ := treesOf(s).highestIDs.Get(context)
	all, _ := treesOf(s).highestIDs.Get(anyContext)
	return max(own, all)
}

// KeepIDsOf keeps s from giving out the ids of another state, whose records the topic may have lost.
func (s *State) KeepIDsOf(other *State) {
	for context, id := range treesOf(other).highestIDs.Scan {
		s.raiseHighestID(context, id)
	}
}

// SkipIDs returns records after which the next n ids of each context are never given out, also in contexts that s does not have.
// It skips at most half of the remaining ids.
func (s *State) SkipIDs(n int64) (records []Record) {
	for _, context := range union(treesOf(s).highestIDs.Keys(), []string{anyContext}) {
		records = append(records, skipIDs(context, s.HighestID(context), n))
	}
	return records
}

// SkipIDsAfter returns a record after which no context gives out the ids up to highest, or the next n. It has the limit of SkipIDs.
func SkipIDsAfter(highest int32, n int64) Record { return skipIDs(anyContext, highest, n) }

func skipIDs(context string, highest int32, n int64) Record {
	return usedID{ID: highest + int32(min(n, int64(math.MaxInt32-highest)/2))}.record(context)
}

// Holder returns a version with an id, or nil.
func (s *State) Holder(id schemas.ID, context string) *Version {
	return first(s.InContext(id, context))
}

// idFor returns the id that the schema of a new version has or had in its context, or else a new one.
func (s *State) idFor(v *Version) (int32, error) {
	context, digest := contextOf(v.Subject), v.digest()
	for other := range s.InContext(schemas.ID{GUID: v.GUID, IsGUID: true}, context) {
		if other.Format == v.Format && other.digest() == digest {
			return other.ID, nil
		}
	}
	if id, retired := treesOf(s).retiredIDs.Get(join(context, digest)); retired && s.Holder(schemas.ID{Number: id}, context) == nil {
		if last, _ := treesOf(s).retiredDigests.Get(usedID{ID: id}.subject(context)); last == digest { // an import may have used the id since
			return id, nil
		}
	}
	highest := s.HighestID(context)
	if highest == math.MaxInt32 {
		return 0, Errorf(NotPermitted, "The context %s has used the highest possible id: use another context, or choose a free id in the mode IMPORT.", context)
	}
	return highest + 1, nil
}
