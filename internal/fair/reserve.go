package fair

// Reserve gives each owner a share of its size. It is not safe for concurrent use. The zero value gives nothing.
//
// An owner may take more while it has less than a sixteenth. Many owners can belong to one application, so the same
// client id on all addresses gets at most half, and so do all client ids of one address. A user gets three quarters.
type Reserve struct {
	Size int64
	held map[scope]int64
}

// scope is a set of owners with a common share.
type scope struct {
	level level
	Owner
}

type level uint8

const (
	ofOwner level = iota
	ofApplication
	ofMachine
	ofUser
	ofAll
	levels
)

func scopesOf(o Owner) [levels]scope {
	return [levels]scope{
		{ofOwner, o}, {ofApplication, o.Application()}, {ofMachine, o.machine()}, {ofUser, Owner{User: o.User}}, {level: ofAll},
	}
}

// largest returns the most that Take gives at once. It leaves a share for another application at the same address.
func (r *Reserve) largest() int64 { return max(r.Size/4, 1) }

// Taken returns what all owners hold.
func (r *Reserve) Taken() int64 { return r.held[scope{level: ofAll}] }

// HasItsShare reports whether the owner itself holds a full share.
func (r *Reserve) HasItsShare(o Owner) bool { return 16*r.held[scope{ofOwner, o}] >= r.Size }

// Take gives n to the owner, unless that exceeds a share.
func (r *Reserve) Take(o Owner, n int64) bool {
	if n > r.largest() || r.HasItsShare(o) {
		return false
	}
	scopes := scopesOf(o)
	exceeds := func(l level, quarters int64) bool { return r.held[scopes[l]]+n > r.Size*quarters/4 }
	userHasEnough := o.User != "" && exceeds(ofUser, 3)
	if exceeds(ofApplication, 2) || exceeds(ofMachine, 2) || userHasEnough || exceeds(ofAll, 4) {
		return false
	}
	r.Add(o, n)
	return true
}

// Add changes what the owner holds, without a check. A negative n gives back.
func (r *Reserve) Add(o Owner, n int64) {
	if r.held == nil {
		r.held = map[scope]int64{}
	}
	for _, s := range scopesOf(o) {
		r.held[s] += n
		if r.held[s] <= 0 {
			delete(r.held, s)
		}
	}
}
