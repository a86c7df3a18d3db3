package image

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
)

// SCRAM mechanisms in the Kafka protocol.
const (
	ScramSHA256 int8 = 1
	ScramSHA512 int8 = 2
)

// ScramCredential is the credential of a user for one mechanism. It contains secrets and must
// not be printed.
type ScramCredential struct {
	User       string
	Mechanism  int8
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
	Iterations int32
}

// Scram holds all SCRAM credentials. The zero value is empty.
type Scram struct {
	byUser sortedmap.Map[string, *ScramCredential]
}

func scramKey(mechanism int8, user string) string { return string([]byte{byte(mechanism)}) + user }

// Get returns a credential, or nil.
func (s *Scram) Get(mechanism int8, user string) *ScramCredential {
	c, _ := sortedmap.Read(s.byUser).Get(scramKey(mechanism, user))
	return c
}

// Each calls f for all credentials, sorted by mechanism and user, until f returns false.
func (s *Scram) Each(f func(*ScramCredential) bool) {
	sortedmap.Read(s.byUser).Scan(func(_ string, c *ScramCredential) bool { return f(c) })
}

// Len returns the number of credentials.
func (s *Scram) Len() int { return sortedmap.Read(s.byUser).Len() }

func (d *Delta) replayScram(r *records.UserScramCredentialRecord) error {
	if r.Mechanism != ScramSHA256 && r.Mechanism != ScramSHA512 {
		return replayErrorf("SCRAM mechanism %d", r.Mechanism)
	}
	d.scram.set(scramKey(r.Mechanism, r.Name), &ScramCredential{
		User: r.Name, Mechanism: r.Mechanism, Iterations: r.Iterations,
		Salt: slices.Clone(r.Salt), StoredKey: slices.Clone(r.StoredKey), ServerKey: slices.Clone(r.ServerKey),
	})
	return nil
}

func (d *Delta) removeScram(r *records.RemoveUserScramCredentialRecord) error {
	k := scramKey(r.Mechanism, r.Name)
	if _, ok := d.scram.get(k); !ok {
		return replayErrorf("removal of the unknown SCRAM credential of %q", r.Name)
	}
	d.scram.remove(k)
	return nil
}
