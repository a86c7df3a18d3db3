package user

import (
	"bytes"
	"context"
	"crypto/rand"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// storedSalts maps users to their credentials. A node closes the connections of a user whose credential changes, and
// a new salt changes it even for the same password.
type storedSalts map[string][]StoredCredential

// readSalts returns nothing if the keys cannot be read. All passwords then get new salts.
func readSalts(ctx context.Context, cl *kgo.Client, list []Password) storedSalts {
	mayExist := func(p Password) bool { return !p.IsNewUser }
	if !slices.ContainsFunc(list, mayExist) || !MayReadKeys(ctx, cl) {
		return nil
	}
	all, _ := ReadStored(ctx, cl, true)
	stored := storedSalts{}
	for _, c := range all {
		stored[c.User] = append(stored[c.User], c)
	}
	return stored
}

// upsert salts a password.
func (s storedSalts) upsert(mechanism string, p Password) (kadm.UpsertSCRAM, error) {
	salt := s.saltOf(mechanism, p)
	salted, err := sasl.Hashes[mechanism].SaltPassword(p.Text, salt, int(p.Iterations))
	return kadm.UpsertSCRAM{User: p.User, Mechanism: Mechanisms[mechanism], Iterations: p.Iterations, Salt: salt, SaltedPassword: salted}, err
}

// saltOf returns the stored salt of an unchanged password, and otherwise a new one.
func (s storedSalts) saltOf(mechanism string, p Password) []byte {
	hash := sasl.Hashes[mechanism]
	hasSecond := len(s[p.User+sasl.SecondPasswordSuffix]) > 0 // only a new salt ends the second password
	for _, c := range s[p.User] {
		key, _, salt, _ := extensions.ScramKeys(c.Keys).Split(hash.Size())
		fits := c.Mechanism == int8(Mechanisms[mechanism]) && c.Iterations == p.Iterations && bytes.HasPrefix(salt, []byte(p.SaltPrefix))
		if fits && !hasSecond && hash.Matches(sasl.Credential{Salt: salt, StoredKey: key, Iterations: int(c.Iterations)}, p.Text) {
			return salt
		}
	}
	return []byte(p.SaltPrefix + rand.Text())
}
