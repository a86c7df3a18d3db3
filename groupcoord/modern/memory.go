package modern

// Bytes returns the memory that depends on what clients send. ofGroups remains when the groups are empty.
func (t *tableState) Bytes() (ofGroups, ofMembers int) { return t.groupBytes, t.memberBytes }

// countedBytes is a group's part of the sums in tableState.
type countedBytes struct {
	lasting  int // as in the last call of SetBytes, with the id
	shared   int // as in the last call of SetBytes
	ofMember int // the sum of Member.bytes
	history  int
}

// SetBytes records the sizes of what remains when the group is empty, and of what its members have in common.
func (g *groupState) SetBytes(lasting, shared int) {
	if !g.stored {
		return
	}
	lasting += len(g.ID)
	g.table.groupBytes += lasting - g.counted.lasting
	g.table.memberBytes += shared - g.counted.shared
	g.counted.lasting, g.counted.shared = lasting, shared
}

// SetBytes records the size of a member's metadata and assignments.
func (m *Member) SetBytes(bytes int) {
	bytes += len(m.ID)
	m.addBytes(bytes - m.bytes)
}

func (m *Member) addBytes(n int) {
	m.bytes += n
	m.in.counted.ofMember += n
	m.in.table.memberBytes += n
}

func (g *groupState) countHistory() {
	bytes := g.History.Bytes()
	g.table.groupBytes += bytes - g.counted.history
	g.counted.history = bytes
}

// uncount removes a deleted group from the sums.
func (g *groupState) uncount() {
	g.table.groupBytes -= g.counted.lasting + g.counted.history
	g.table.memberBytes -= g.counted.shared + g.counted.ofMember
	g.counted = countedBytes{}
}

// Bytes returns about the memory of the set.
func (s *Set) Bytes() int { return 2*len(s.key) + 24*len(s.names) }

// Shrunk returns a new map in place of an empty one, because a map keeps the memory of its deleted entries.
func Shrunk[K comparable, V any](m map[K]V) map[K]V {
	if len(m) == 0 {
		return map[K]V{}
	}
	return m
}
