package objects_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/storage/objects"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError checks that an error is one line with all the texts and without a secret.
func wantError(t *testing.T, err error, texts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want %q", texts)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%q does not contain %q", err, text)
		}
	}
	if strings.Contains(err.Error(), "\n") || strings.Contains(err.Error(), "hush") {
		t.Errorf("%q has several lines or a secret", err)
	}
}

func put(t *testing.T, s objects.Store, key string, data []byte) error {
	return s.Put(t.Context(), key, bytes.NewReader(data), int64(len(data)))
}

func wantObject(t *testing.T, s objects.Store, key string, want []byte) {
	t.Helper()
	if got, err := s.GetAll(t.Context(), key, 1<<30); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%s has %d bytes (%v), not the %d that were written", key, len(got), err, len(want))
	}
}

func list(t *testing.T, s objects.Store, prefix string) (keys string, err error) {
	err = s.List(t.Context(), prefix, func(o objects.Object) error {
		keys += "[" + o.Key + "]"
		return nil
	})
	return keys, err
}
