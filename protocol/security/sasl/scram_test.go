package sasl

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
)

// users is a ScramUsers with one user and one token for each mechanism.
type users map[string]Credential

func newUsers(t testing.TB, name, password string) users {
	u := users{}
	for mechanism, h := range Hashes {
		salted, err := h.SaltPassword(password, []byte("salt"), MinIterations)
		if err != nil {
			t.Fatal(err)
		}
		u[mechanism+name] = h.Credential(salted, []byte("salt"), MinIterations)
	}
	return u
}

func (u users) User(mechanism, name string) (Credential, bool) {
	c, ok := u[mechanism+name]
	return c, ok
}

func (u users) Token(mechanism, id string, now int64) (Credential, Identity, bool) {
	c, ok := u[mechanism+strings.TrimPrefix(id, "token-")]
	return c, TokenOwner("User:owner", 5000), ok && strings.HasPrefix(id, "token-") && now < 5000
}

func (u users) TokenExpiry(string) int64 { return 5000 }

// run exchanges messages between a client and a server until one of them returns an error or the
// client has finished.
func run(c Client, e Exchange, now int64) (who *Identity, rounds int, err error) {
	var challenge []byte
	for {
		message, err := c(challenge)
		if err != nil || message == nil {
			return who, rounds, err
		}
		rounds++
		if challenge, who, err = e.Step(now, message); err != nil {
			return nil, rounds, err
		}
	}
}

func TestScramLogin(t *testing.T) {
	for mechanism := range Hashes {
		m := NewScram(mechanism, newUsers(t, "a=l,ice", "secret"), "decoy")
		for _, tt := range []struct {
			name, password string
			token          bool
			now            int64
			want           string
		}{
			{"a=l,ice", "secret", false, 0, "User:a=l,ice"},
			{"a=l,ice", "Secret", false, 0, ""},
			{"a=l,ice", "", false, 0, ""},
			{"bob", "secret", false, 0, ""},
			{"token-a=l,ice", "secret", true, 4999, "User:owner"},
			{"token-a=l,ice", "secret", true, 5000, ""},
			{"token-a=l,ice", "secret", false, 0, ""},
			{"a=l,ice", "secret", true, 0, ""},
		} {
			who, rounds, err := run(NewScramClient(mechanism, tt.name, tt.password, tt.token, rand.Reader), m(rand.Reader), tt.now)
			if rounds != 2 {
				t.Errorf("%s %+v: %d rounds: the client learns whether the user exists", mechanism, tt, rounds)
			}
			switch {
			case tt.want == "" && (err == nil || errors.As(err, new(Refusal))):
				t.Errorf("%s %+v: %v, %v", mechanism, tt, who, err)
			case tt.want != "" && (err != nil || who.Principal.String() != tt.want || who.Principal.TokenAuthenticated != tt.token):
				t.Errorf("%s %+v: %v, %v", mechanism, tt, who, err)
			}
		}
	}
}

// The example of RFC 7677, section 3.
func TestScramVector(t *testing.T) {
	h := Hashes[ScramSHA256]
	salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	salted, err := h.SaltPassword("pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	const nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	s := scram{hash: h, who: user("user"), nonce: nonce, gs2Header: "n,,", credential: h.Credential(salted, salt, 4096),
		transcript: "n=user,r=rOprNGfwEbeRWgbNEkqO,r=" + nonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"}
	answer, who, err := s.Step(0, []byte("c=biws,r="+nonce+",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="))
	if string(answer) != "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=" || who == nil || err != nil {
		t.Errorf("%s, %v, %v", answer, who, err)
	}
}

func TestScramNonceOfOldLibrdkafka(t *testing.T) {
	h := Hashes[ScramSHA256]
	salted, err := h.SaltPassword("pencil", []byte("salt"), 4096)
	if err != nil {
		t.Fatal(err)
	}
	for nonce, want := range map[string]bool{"clientserver": true, "clientclientserver": true, "xclientserver": false, "clientclient": false, "server": false} {
		s := scram{hash: h, who: user("user"), nonce: "clientserver", clientPart: "client", gs2Header: "n,,", credential: h.Credential(salted, []byte("salt"), 4096), transcript: "first"}
		message := "c=biws,r=" + nonce
		proof := h.mac(salted, "Client Key")
		subtle.XORBytes(proof, proof, h.mac(s.credential.StoredKey, "first,"+message))
		if _, who, err := s.Step(0, []byte(message+",p="+base64.StdEncoding.EncodeToString(proof))); (who != nil) != want {
			t.Errorf("with the nonce %s: %v, %v", nonce, who, err)
		}
	}
}

// This test covers the class of Kafka's CVE-2024-56128: SCRAM does not check the server's nonce.
func TestScramRefusesBadMessages(t *testing.T) {
	m := NewScram(ScramSHA256, newUsers(t, "alice", "secret"), "decoy")
	for _, first := range []string{"", "n,,", "y,,n=alice,r=x", "p=tls-unique,,n=alice,r=x", "n,,n=alice", "n,,n=alice,r=", "n,,n=al=ice,r=x",
		"n,a=bob,n=alice,r=x", "n,a=bob,n=nobody,r=x", "n,,n=alice,r=x,", "n,,n=alice,r=x,foo", "n,,n=ålice,r=x"} {
		if answer, _, err := m(rand.Reader).Step(0, []byte(first)); err == nil {
			t.Errorf("%q: %s", first, answer)
		}
	}
	for name, change := range map[string]func(final string) string{
		"no change":        func(s string) string { return s },
		"channel binding":  func(s string) string { return strings.Replace(s, "c=biws", "c=eSws", 1) },
		"nonce too short":  func(s string) string { return strings.Replace(s, ",p=", "", 1) },
		"nonce extended":   func(s string) string { return strings.Replace(s, ",p=", "x,p=", 1) },
		"extension":        func(s string) string { return strings.Replace(s, ",p=", ",x=y,p=", 1) },
		"proof too short":  func(s string) string { return s[:strings.Index(s, ",p=")+7] },
		"proof not base64": func(s string) string { return strings.Replace(s, ",p=", ",p=!", 1) },
		"no proof":         func(s string) string { return s[:strings.Index(s, ",p=")] },
	} {
		c, e := NewScramClient(ScramSHA256, "alice", "secret", false, rand.Reader), m(rand.Reader)
		first, _ := c(nil)
		challenge, _, _ := e.Step(0, first)
		final, err := c(challenge)
		if err != nil {
			t.Fatal(err)
		}
		if _, who, err := e.Step(0, []byte(change(string(final)))); (who != nil) != (name == "no change") || (err == nil) != (name == "no change") {
			t.Errorf("%s: %v, %v", name, who, err)
		}
		if _, who, err := e.Step(0, final); who != nil || err == nil {
			t.Errorf("%s: the exchange goes on after its last message", name)
		}
		if _, who, err := m(rand.Reader).Step(0, final); who != nil || err == nil {
			t.Errorf("%s: the last message begins an exchange", name)
		}
		// The server chooses another nonce for each exchange, so that repeated messages must fail.
		again := m(rand.Reader)
		again.Step(0, first)
		if _, who, err := again.Step(0, final); who != nil || err == nil {
			t.Errorf("%s: replayed messages are accepted", name)
		}
	}
}

// The salt for a user that does not exist never changes, like the salt of a real user.
func TestScramDecoysAreStable(t *testing.T) {
	salt := func(decoy, name string) string {
		answer, _, err := NewScram(ScramSHA256, users{}, decoy)(rand.Reader).Step(0, []byte("n,,n="+name+",r=x"))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Split(string(answer), ",")[1]
	}
	if a, b := salt("1", "bob"), salt("1", "bob"); a != b {
		t.Errorf("%s, then %s", a, b)
	}
	if salt("1", "bob") == salt("2", "bob") || salt("1", "bob") == salt("1", "eve") {
		t.Error("the salt can be foreseen")
	}
}

func TestScramClientChecksTheServer(t *testing.T) {
	for _, answer := range []string{"r=other,s=c2FsdA==,i=4096", "r=NONCE,s=c2FsdA==,i=4096", "r=NONCEx,s=c2FsdA==,i=1", "r=NONCEx,s=c2FsdA==,i=999999999",
		"r=NONCEx,s=c2FsdA==", "", "e=other-error"} {
		c := NewScramClient(ScramSHA256, "alice", "secret", false, rand.Reader)
		first, _ := c(nil)
		nonce := strings.TrimPrefix(string(first), "n,,n=alice,r=")
		if message, err := c([]byte(strings.Replace(answer, "NONCE", nonce, 1))); err == nil {
			t.Errorf("%s: the client answers %s", answer, message)
		}
	}
	c, e := NewScramClient(ScramSHA256, "alice", "secret", false, rand.Reader), NewScram(ScramSHA256, newUsers(t, "alice", "secret"), "")(rand.Reader)
	first, _ := c(nil)
	challenge, _, _ := e.Step(0, first)
	if _, err := c(challenge); err != nil {
		t.Fatal(err)
	}
	if _, err := c([]byte("v=AAAA")); err == nil {
		t.Error("a wrong signature of the server is accepted")
	}
}

func FuzzScram(f *testing.F) {
	f.Add("n,,n=alice,r=x,tokenauth=true", "c=biws,r=x,p=AAAA")
	f.Add("n,a=alice,m=x,n=al=2Cice,r=x", "c=biws,r=x,a=b,p=AA==")
	m := NewScram(ScramSHA256, newUsers(f, "alice", "secret"), "decoy")
	f.Fuzz(func(t *testing.T, first, final string) {
		e := m(zeros{})
		if _, who, _ := e.Step(0, []byte(first)); who != nil {
			t.Fatal("logged in without a password")
		}
		if _, who, _ := e.Step(0, []byte(final)); who != nil {
			t.Fatal("logged in without a password")
		}
		NewScramClient(ScramSHA256, "alice", "secret", false, zeros{})([]byte(first))
	})
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }
