package login

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

type storedUsers struct {
	sasl.ScramUsers
	byName map[string]sasl.Credential
}

func (u storedUsers) User(_, name string) (sasl.Credential, bool) {
	c, exists := u.byName[name]
	return c, exists
}

func TestPasswordsWhileAllCoresForHashingAreBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hash := sasl.Hashes[sasl.ScramSHA512]
		users := storedUsers{byName: map[string]sasl.Credential{}}
		for _, name := range []string{"ann", "bob"} {
			salted, _ := hash.SaltPassword("secret", []byte(name), sasl.MinIterations)
			users.byName[name] = hash.Credential(salted, []byte(name), sasl.MinIterations)
		}
		v := newPasswordVerifier(users)
		want := func(name, password string, wantCorrect bool, wantErr error) {
			t.Helper()
			id, err := v.check([]string{sasl.ScramSHA512}, name, password)
			isCorrect := id != 0
			if isCorrect && id != users.byName[name].PasswordID() {
				t.Errorf("%s has logged in with another password", name)
			}
			if isCorrect != wantCorrect || !errors.Is(err, wantErr) {
				t.Errorf("%s with %q: %v, %v; want %v, %v", name, password, isCorrect, err, wantCorrect, wantErr)
			}
		}
		want("ann", "secret", true, nil)
		want("ann", "wrong", false, nil)
		want("nobody", string(users.byName["ann"].StoredKey)+"secret", false, nil)

		for v.hashing.TryAcquire(1) {
			continue
		}
		want("ann", "secret", true, nil)
		want("ann", "wrong", false, sasl.ErrBusy)
		want("bob", "secret", false, sasl.ErrBusy)
		want("nobody", "secret", false, sasl.ErrBusy)

		go func() {
			synctest.Wait()
			delete(users.byName, "bob")
			v.hashing.Release(1)
		}()
		want("bob", "secret", false, nil)
	})
}
