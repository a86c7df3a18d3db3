package groupcoord

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteGroups handles versions 0–3.
func (s *Service) DeleteGroups(req *kmsg.DeleteGroupsRequest, reply func(*kmsg.DeleteGroupsResponse)) {
	groups := distinct(req.Groups)
	all := newFanIn(len(groups), func(out []kmsg.DeleteGroupsResponseGroup) {
		r := kmsg.NewPtrDeleteGroupsResponse()
		r.Version, r.Groups = req.Version, out
		reply(r)
	})
	for i, id := range groups {
		s.deleteGroup(id, false, func(code int16) {
			g := kmsg.NewDeleteGroupsResponseGroup()
			g.Group, g.ErrorCode = id, code
			all.set(i, g)
		})
	}
}

// deleteGroup deletes a group. If it is a share group, the states of its partitions are deleted first.
// If `stateless` is true, these states were already deleted.
func (s *Service) deleteGroup(id string, stateless bool, done func(code int16)) {
	s.do(id, func(sh *shard, _ int64) runtime.Outcome {
		if g := sh.share.Get(id); g != nil && g.IsEmpty() && !stateless {
			return s.deleteShareStates(sh, g, id, done)
		}
		out, bad := sh.delete(id)
		return runtime.Outcome{Records: out, Split: true, Done: func(_ int64, err error) {
			if err != nil {
				done(code(err))
				return
			}
			done(codeOf(bad))
		}}
	}, func(err error) { done(code(err)) })
}

// delete returns the tombstones of a group. The tombstone of the group itself is the last one, so that
// an incomplete deletion leaves a group that can be deleted again.
func (sh *shard) delete(id string) ([]runtime.Record, *kerr.Error) {
	_, g := sh.find(id)
	if g == nil {
		return nil, kerr.GroupIDNotFound
	}
	if err := g.CheckDelete(); err != nil {
		return nil, err
	}
	return slices.Concat(sh.offsets.DeleteAll(id), sh.claims.DeleteGroup(id), sh.newPartitions.DeleteGroup(id), g.Tombstones()), nil
}

func distinct(list []string) []string {
	seen := make(map[string]struct{}, len(list))
	out := make([]string, 0, len(list))
	for _, s := range list {
		if _, dup := seen[s]; !dup {
			seen[s] = struct{}{}
			out = append(out, s)
		}
	}
	return out
}
