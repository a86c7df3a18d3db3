package sasl

import (
	"encoding/base64"
	"errors"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// Kafka uses the grammar of RFC 5802, without channel binding.
const (
	saslName  = `(?:[\x01-\x2b\x2d-\x3c\x3e-\x7f]|=2C|=3D)+`
	printable = `[\x21-\x2b\x2d-\x7e]+`
	value     = `[\x01-\x2b\x2d-\x7f]+`
	extension = `(?:,[A-Za-z]+=` + value + `)*`
	base64Set = `[A-Za-z0-9/+]+={0,2}`
)

var (
	clientFirstForm = lazyregexp.New(`^(n,(?:a=(` + saslName + `))?,)((?:m=` + value + `,)?n=(` + saslName + `),r=(` + printable + `)(` + extension + `))$`)
	clientFinalForm = lazyregexp.New(`^(c=(` + base64Set + `),r=(` + printable + `)` + extension + `),p=(` + base64Set + `)$`)
	serverFirstForm = lazyregexp.New(`^(?:m=` + value + `,)?r=(` + printable + `),s=(` + base64Set + `),i=([0-9]{1,9})` + extension + `$`)

	errScramForm = errors.New("invalid SCRAM message")
)

// clientFirst is the first message of a client:
//
//	n,[a=<authorization id>],n=<user>,r=<nonce>[,tokenauth=true]
type clientFirst struct {
	gs2Header     string // the message up to the second comma
	bare          string // the message after the second comma
	authzid, user string
	nonce         string
	token         bool // the user is the id of a delegation token
}

func parseClientFirst(message string) (clientFirst, error) {
	m := clientFirstForm.FindStringSubmatch(message)
	if m == nil {
		return clientFirst{}, errScramForm
	}
	c := clientFirst{gs2Header: m[1], authzid: unescape(m[2]), bare: m[3], user: unescape(m[4]), nonce: m[5]}
	for _, x := range strings.Split(m[6], ",") {
		key, text, _ := strings.Cut(x, "=")
		c.token = c.token || key == "tokenauth" && strings.EqualFold(text, "true")
	}
	return c, nil
}

// clientFinal is the last message of a client:
//
//	c=<base64 of the gs2 header>,r=<nonce>,p=<base64 of the proof>
type clientFinal struct {
	withoutProof   string
	channel, proof []byte
	nonce          string
}

func parseClientFinal(message string) (clientFinal, error) {
	m := clientFinalForm.FindStringSubmatch(message)
	if m == nil {
		return clientFinal{}, errScramForm
	}
	channel, err := base64.StdEncoding.DecodeString(m[2])
	proof, err2 := base64.StdEncoding.DecodeString(m[4])
	if err != nil || err2 != nil {
		return clientFinal{}, errScramForm
	}
	return clientFinal{withoutProof: m[1], channel: channel, nonce: m[3], proof: proof}, nil
}

var (
	escapes   = strings.NewReplacer("=", "=3D", ",", "=2C")
	unescapes = strings.NewReplacer("=3D", "=", "=2C", ",")
)

func unescape(name string) string { return unescapes.Replace(name) }
