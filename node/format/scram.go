package format

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// mechanisms maps the names of SCRAM mechanisms to their numbers in metadata records.
var mechanisms = map[string]int8{sasl.ScramSHA256: image.ScramSHA256, sasl.ScramSHA512: image.ScramSHA512}

// ParseScram parses an --add-scram argument (KIP-900):
//
//	SCRAM-SHA-256=[name=alice,password=secret]
//	SCRAM-SHA-512=[name=alice,iterations=8192,salt="N3E=",saltedpassword="YCE="]
//
// Errors do not contain the values of the argument, because a value may be the password.
func ParseScram(arg string, rnd io.Reader) (records.Record, error) {
	name, rest, ok := strings.Cut(strings.TrimSpace(arg), "=")
	m, known := mechanisms[name]
	if !ok || !known {
		return nil, errors.New("--add-scram: write SCRAM-SHA-256=[name=…,password=…] or SCRAM-SHA-512=[…]")
	}
	if !strings.HasPrefix(rest, "[") || !strings.HasSuffix(rest, "]") {
		return nil, fmt.Errorf("--add-scram %s: write the credential in brackets: %s=[name=…,password=…]", name, name)
	}
	c, err := parseCredential(rest[1 : len(rest)-1])
	if err != nil {
		return nil, fmt.Errorf("--add-scram %s: %w", name, err)
	}
	r, err := c.record(m, sasl.Hashes[name], rnd)
	if err != nil {
		return nil, fmt.Errorf("--add-scram %s: %w", name, err)
	}
	return r, nil
}

type credential struct {
	name, password string
	salt, salted   []byte
	iterations     int
}

func parseCredential(text string) (credential, error) {
	c := credential{iterations: sasl.MinIterations}
	for _, part := range strings.Split(text, ",") {
		key, value, ok := strings.Cut(strings.TrimSpace(part), "=")
		if !ok {
			return c, errors.New("each part of the credential is key=value")
		}
		if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
			value = value[1 : len(value)-1]
		}
		if err := c.set(key, value); err != nil {
			return c, err
		}
	}
	switch {
	case c.name == "":
		return c, errors.New("name is missing")
	case c.password == "" && c.salted == nil:
		return c, errors.New("add password, or salt and saltedpassword")
	case c.salted != nil && c.salt == nil:
		return c, errors.New("saltedpassword needs its salt")
	case c.iterations < sasl.MinIterations || c.iterations > sasl.MaxIterations:
		return c, fmt.Errorf("iterations must be %d to %d", sasl.MinIterations, sasl.MaxIterations)
	}
	return c, nil
}

func (c *credential) set(key, value string) (err error) {
	switch key {
	case "name":
		c.name = value
	case "password":
		c.password = value
	case "salt":
		c.salt, err = base64.StdEncoding.DecodeString(value)
	case "saltedpassword":
		c.salted, err = base64.StdEncoding.DecodeString(value)
	case "iterations":
		c.iterations, err = strconv.Atoi(value)
	default:
		return fmt.Errorf("unknown key %q: the keys are name, password, salt, saltedpassword, iterations", key)
	}
	if err != nil {
		return fmt.Errorf("%s is invalid: salt and saltedpassword are base64, iterations is a number", key)
	}
	return nil
}

// record returns the keys that the server stores instead of the password (RFC 5802).
func (c credential) record(mechanism int8, h sasl.Hash, rnd io.Reader) (_ records.Record, err error) {
	if properties.HasPlaceholder(c.password) {
		return nil, errors.New("the password has a placeholder ${…} that was not replaced, so anybody could guess it: " +
			"write the password itself, or give the provider its value")
	}
	if c.salt == nil {
		if c.salt, err = sasl.NewSalt(rnd); err != nil {
			return nil, fmt.Errorf("random salt: %w", err)
		}
	}
	if c.salted == nil {
		if c.salted, err = h.SaltPassword(c.password, c.salt, c.iterations); err != nil {
			return nil, err
		}
	}
	k := h.Credential(c.salted, c.salt, c.iterations)
	return &records.UserScramCredentialRecord{Name: c.name, Mechanism: mechanism, Salt: k.Salt, Iterations: int32(c.iterations), StoredKey: k.StoredKey, ServerKey: k.ServerKey}, nil
}

// ScramUser returns the credentials of a user for both SCRAM mechanisms.
func ScramUser(name, password string, rnd io.Reader) (out []records.Record, err error) {
	for _, mechanism := range []string{sasl.ScramSHA256, sasl.ScramSHA512} {
		r, err := credential{name: name, password: password, iterations: sasl.MinIterations}.record(mechanisms[mechanism], sasl.Hashes[mechanism], rnd)
		if err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	return out, nil
}

// ConfiguredUser returns the credential of gregor.format.scram, if the key is set.
func ConfiguredUser(n *config.Node, rnd io.Reader) ([]records.Record, error) {
	text := string(n.Values.Secret(prop.GregorFormatScram))
	if text == "" {
		return nil, nil
	}
	r, err := ParseScram(text, rnd)
	if err != nil {
		return nil, fmt.Errorf("gregor.format.scram is not an argument of %w", err)
	}
	return []records.Record{r}, nil
}
