package subjects

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"

	"github.com/gregorbroker/gregor/schemas"
)

// Schema is all that an id stands for.
type Schema struct {
	Format     schemas.Format `json:"schemaType,omitempty"` // "" is Avro
	References []Reference    `json:"references,omitempty"`
	Metadata   *Metadata      `json:"metadata,omitempty"`
	RuleSet    *RuleSet       `json:"ruleSet,omitempty"`
	Text       string         `json:"schema"`
}

// Reference names a version that a schema uses.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Version is a schema in a subject. It never changes once it is in a State.
type Version struct {
	Subject string `json:"subject"`
	Number  int32  `json:"version"`
	ID      int32  `json:"id"`
	Schema
	Deleted bool     `json:"deleted"`
	GUID    [16]byte `json:"-"`

	keys recordKeys
}

// ComputeGUID returns the hash by which Confluent's registry names the schema.
func (s *Schema) ComputeGUID() [16]byte {
	b := append(make([]byte, 0, 2048), s.Text...)
	for _, r := range s.References {
		b = binary.BigEndian.AppendUint32(appendAll(b, r.Name, r.Subject), uint32(r.Version))
	}
	return md5.Sum(s.RuleSet.appendHashed(s.Metadata.appendHashed(b)))
}

// digest identifies the schema. Unlike the GUID, it covers the format and has no collisions.
func (s *Schema) digest() string {
	sum := sha256.Sum256(Marshal(s))
	return hex.EncodeToString(sum[:])
}

// Marshal encodes a value that has only strings, integers and valid JSON, which cannot fail.
func Marshal(value any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // keys must have the bytes that other registries write
	_ = e.Encode(value)
	return bytes.TrimSpace(b.Bytes())
}

func sameJSON(a, b any) bool { return bytes.Equal(Marshal(a), Marshal(b)) }

// Parser is schemas.Parse, usually with a cache. It may return an *Error to end a decision.
type Parser func(schemas.Format, string, []schemas.Reference) (*schemas.Schema, error)

// Parse parses a schema of a subject together with all that it references.
func (s *State) Parse(parse Parser, subject string, schema *Schema) (*schemas.Schema, error) {
	r := resolver{state: s, seen: map[Reference]bool{}}
	if err := r.add(subject, schema.References); err != nil {
		return nil, err
	}
	parsed, err := parse(schema.Format, schema.Text, r.texts)
	if err != nil {
		return nil, errInvalid(schema, err)
	}
	return parsed, nil
}

func errInvalid(schema *Schema, err error) error {
	switch {
	case CodeOf(err) != 0:
		return err
	case errors.Is(err, schemas.ErrTooLarge):
		return Errorf(TooLarge, "%v", err)
	}
	return Errorf(BadSchema, "Invalid schema of type %s, details: %v", cmp.Or(schema.Format, schemas.Avro), err)
}

// resolver collects the texts of references, each after those that it uses.
type resolver struct {
	state *State
	seen  map[Reference]bool
	texts []schemas.Reference
}

func (r *resolver) add(parent string, references []Reference) error {
	for _, ref := range references {
		if ref.Subject = Qualify(ref.Subject, parent); r.seen[ref] {
			continue
		}
		if r.seen[ref] = true; len(r.seen) > schemas.MaxReferences {
			return errManyReferences
		}
		v := r.state.find(ref.Subject, ref.Version, WithDeleted)
		if v == nil {
			return errNoReference(ref)
		}
		if err := r.add(v.Subject, v.References); err != nil {
			return err
		}
		r.texts = append(r.texts, schemas.Reference{Name: ref.Name, Text: v.Text})
	}
	return nil
}

var errManyReferences = Errorf(TooLarge, "The schema has more than %d direct and indirect references: use fewer.", schemas.MaxReferences)

func errNoReference(r Reference) error {
	return Errorf(BadSchema, "Invalid schema: No schema reference found for subject %q and version %d: register it first.", r.Subject, r.Version)
}
