package cloud_test

import (
	"bytes"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/objects/cloud"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

func TestMain(m *testing.M) {
	resetEnvironment()
	m.Run()
}

// resetEnvironment removes the variables that the SDKs read by themselves. It turns their metadata lookups off, and
// hides the files and tools of the user.
func resetEnvironment() {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if isOfSDK(name) {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	os.Setenv("GCE_METADATA_HOST", "127.0.0.1:1")
}

func isOfSDK(variable string) bool {
	return slices.ContainsFunc([]string{"AWS_", "AZURE_", "MSAL_", "IDENTITY_", "MSI_", "IMDS_", "GCE_", "GOOGLE_", "STORAGE_"},
		func(prefix string) bool { return strings.HasPrefix(variable, prefix) })
}

// pairs parses name=value. The prefix "storage." is added to names that are not in upper case.
func pairs(list ...string) (plugin map[string]string, getenv func(string) string) {
	plugin, environment := map[string]string{}, map[string]string{}
	for _, pair := range list {
		if name, value, _ := strings.Cut(pair, "="); name == strings.ToUpper(name) {
			environment[name] = value
		} else {
			plugin["storage."+name] = value
		}
	}
	return plugin, func(name string) string { return environment[name] }
}

// options also gives the variables of the SDKs to the process, in place of those of the last call.
func options(t *testing.T, url string, settings ...string) objects.Options {
	resetEnvironment()
	t.Cleanup(resetEnvironment)
	for _, pair := range settings {
		if name, value, _ := strings.Cut(pair, "="); isOfSDK(name) {
			os.Setenv(name, value)
		}
	}
	plugin, getenv := pairs(settings...)
	return objects.Options{URL: url, Plugin: plugin, Getenv: getenv}
}

func open(t *testing.T, o objects.Options, trusted ...*x509.Certificate) objects.Store {
	t.Helper()
	store, err := objects.Open(o)
	must(t, err)
	cloud.PrepareForTest(store, trusted...)
	t.Cleanup(store.Close)
	return store
}

func startS3(t *testing.T) (*objectstest.S3, objects.Store) {
	server := objectstest.StartS3()
	t.Cleanup(server.Close)
	return server, open(t, server.Options())
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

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

func file(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}
