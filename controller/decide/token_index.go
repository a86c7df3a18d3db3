package decide

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// TokenIndex finds delegation tokens by their HMAC, and counts them by requester. It is not part of the image,
// because the HMACs are passwords. The zero value is filled when a decision first needs it.
type TokenIndex struct {
	secret      string
	idOf        map[string]string // by HMAC; nil until the index is filled
	byRequester map[string]int
}

// Update must be called with the changes of every delta.
func (x *TokenIndex) Update(changes []image.Change[*image.Token]) {
	if x.idOf == nil {
		return
	}
	for _, c := range changes {
		if c.Old != nil {
			x.remove(c.Old)
		}
		if c.New != nil {
			x.add(c.New)
		}
	}
}

func (x *TokenIndex) add(t *image.Token) {
	x.idOf[string(sasl.TokenHMAC(x.secret, t.ID))] = t.ID
	x.byRequester[t.Requester]++
}

func (x *TokenIndex) remove(t *image.Token) {
	delete(x.idOf, string(sasl.TokenHMAC(x.secret, t.ID)))
	if x.byRequester[t.Requester]--; x.byRequester[t.Requester] == 0 {
		delete(x.byRequester, t.Requester)
	}
}

// tokenIndex returns the index of the image's tokens.
func (e *Env) tokenIndex() *TokenIndex {
	x := e.Tokens
	if x == nil {
		x = &TokenIndex{}
	}
	if x.idOf == nil {
		*x = TokenIndex{secret: e.tokenSecret(), idOf: map[string]string{}, byRequester: map[string]int{}}
		e.Image.Tokens.Each(func(t *image.Token) bool {
			x.add(t)
			return true
		})
	}
	return x
}
