package registry

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// schemaCache has parsed schemas by the hash of their texts. A schema that is not used for one generation is dropped.
type schemaCache struct {
	mu           sync.Mutex
	newer, older map[[sha256.Size]byte]*schemas.Schema
	bytes        int // of newer
	limit        int // bytes of both generations
}

const (
	maxCacheBytes = 100 << 20
	entryBytes    = 1024
)

// expansion is about the memory of a parsed schema for each byte of its text.
var expansion = map[schemas.Format]int{schemas.Avro: 25, schemas.Protobuf: 16, schemas.JSON: 9}

// parse is a subjects.Parser.
func (c *schemaCache) parse(format schemas.Format, text string, references []schemas.Reference) (_ *schemas.Schema, err error) {
	hash := sha256.New()
	size, _ := fmt.Fprintf(hash, "%q%d:%s", format, len(text), text)
	for i := 0; i < len(references) && size < 4*schemas.MaxSchemaBytes; i++ {
		n, _ := fmt.Fprintf(hash, "%q%d:%s", references[i].Name, len(references[i].Text), references[i].Text)
		size += n
	}
	if size >= 4*schemas.MaxSchemaBytes {
		return schemas.Parse(format, text, references) // which names the limit
	}
	key := [sha256.Size]byte(hash.Sum(nil))
	c.mu.Lock()
	recent, parsed := c.newer[key], c.older[key]
	c.mu.Unlock()
	if recent != nil {
		return recent, nil
	}
	if parsed == nil {
		if parsed, err = schemas.Parse(format, text, references); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.newer == nil || c.bytes > c.limit/2 {
		c.newer, c.older, c.bytes = map[[sha256.Size]byte]*schemas.Schema{}, c.newer, 0
	}
	c.newer[key], c.bytes = parsed, c.bytes+size*expansion[format]+entryBytes
	return parsed, nil
}

// Parser returns the parser for one decision, which fails after the end of ctx. From each of its calls to the next one or to done,
// the decision holds one of a few slots. So costly schemas leave cores to the broker, and take turns with others.
func (s *Store) Parser(ctx context.Context) (_ subjects.Parser, done func()) {
	held := false
	done = func() {
		if held {
			s.parsing.release()
		}
	}
	return func(format schemas.Format, text string, references []schemas.Reference) (*schemas.Schema, error) {
		done()
		if held = ctx.Err() == nil && s.parsing.take(ctx); !held {
			return nil, subjects.Errorf(subjects.TimedOut, "The schemas were not compared in time: try again, or delete old versions.")
		}
		return s.schemas.parse(format, text, references)
	}, done
}
