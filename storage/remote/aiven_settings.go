package remote

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/storage/objects"
)

// settings reads the keys of Aiven's plugin, and collects their errors. Like the plugin, it ignores unknown keys.
type settings struct {
	values map[string]string
	errs   []string
}

func (s *settings) text(key string) string { return strings.TrimSpace(s.values[key]) }

func (s *settings) refuse(key, fix string) {
	s.errs = append(s.errs, fmt.Sprintf("rsm.config.%s=%s: %s", key, s.text(key), fix))
}

func (s *settings) boolean(key string) bool {
	v := strings.ToLower(s.text(key))
	if v != "" && v != "true" && v != "false" {
		s.refuse(key, "write true or false")
	}
	return v == "true"
}

func (s *settings) number(key string, unset, lowest, highest int64) int64 {
	if s.text(key) == "" {
		return unset
	}
	n, err := strconv.ParseInt(s.text(key), 10, 64)
	if err != nil || n < lowest || n > highest {
		s.refuse(key, fmt.Sprintf("write a number from %d to %d", lowest, highest))
	}
	return n
}

func (s *settings) list(key string) []string {
	return strings.FieldsFunc(s.text(key), func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })
}

func openAiven(o Options, store *countedStore) (layout, error) {
	s := &settings{values: o.Plugin}
	l := &aivenLayout{
		store:     store,
		chunkSize: s.number("chunk.size", 4<<20, 1, 1<<30-1),
		compress:  s.boolean("compression.enabled"),
		heuristic: s.boolean("compression.heuristic.enabled"),
	}
	l.limiter.SetRate(float64(s.number("upload.rate.limit.bytes.per.second", 0, 1<<20, 1e9)))
	if l.heuristic && !l.compress {
		s.refuse("compression.heuristic.enabled", "also set rsm.config.compression.enabled=true")
	}
	if format := s.text("segment.format"); format != "" && !strings.EqualFold(format, "kafka") {
		s.refuse("segment.format", "gregor reads and writes only the format kafka")
	}
	for _, name := range s.list("custom.metadata.fields.include") {
		tag, ok := customTags[name]
		if !ok {
			s.refuse("custom.metadata.fields.include", "the fields are REMOTE_SIZE, OBJECT_PREFIX and OBJECT_KEY")
			break
		}
		l.customFields[tag] = true
	}
	if s.boolean("encryption.enabled") {
		l.keys = loadKeyRing(s, o.FS)
	}
	if len(s.errs) > 0 {
		return nil, errors.New(strings.Join(s.errs, "; "))
	}
	var err error
	if o.URL != "" {
		if l.prefix, err = objects.ParseURL(o.URL); err != nil {
			return nil, fmt.Errorf("gregor.remote.storage.url: %w", err)
		}
	}
	l.prefix += s.text("key.prefix")
	if store.Store == nil {
		store.Store, err = objects.Open(objects.Options{URL: o.URL, Plugin: o.Plugin, Getenv: o.Getenv, FS: o.FS, Observe: o.Observe})
	}
	return l, err
}
