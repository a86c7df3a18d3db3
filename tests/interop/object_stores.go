package main

import (
	"context"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing/iotest"
	"time"

	"github.com/gregorbroker/gregor/storage/objects"
	_ "github.com/gregorbroker/gregor/storage/objects/cloud" // adds the stores of the clouds
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

// objectStores checks the contract of storage/objects against servers that others have written.
func (s *suite) objectStores() {
	s.runWithStore("stores/s3", seaweedFS, func(t *c, server objectServer) {
		// A page of a list has 1,000 keys, and so has a request that deletes.
		t.checkContract(server.settings, 1010)
		t.checkContract(withSettings(server.settings, "aws.checksum.check.enabled", "true", "s3.multipart.upload.part.size", "5242880"), 3)
		t.checkRefused(withSettings(server.settings, "aws.secret.access.key", "wrong-secret"), "SignatureDoesNotMatch")
		t.checkRefused(withBucket(server.settings, "missing"), "create the bucket")
		t.checkUnfinishedUpload(server.settings)
	})
	s.runWithStore("stores/minio", minIO, func(t *c, server objectServer) {
		t.checkContract(server.settings, 3)
		t.checkContract(withSettings(server.settings, "aws.checksum.check.enabled", "true"), 3)
		t.checkUnfinishedUpload(server.settings)
	})
	s.runWithStore("stores/azure", azurite, func(t *c, server objectServer) {
		t.checkContract(server.settings, 1010)
		t.checkContract(withSettings(server.settings, "azure.account.key", "", "azure.sas.token", azureSAS(), "azure.upload.block.size", "4000000"), 3)
		t.checkContract(map[string]string{
			storageSetting + "backend.class":           "io.aiven.kafka.tieredstorage.storage.azure.AzureBlobStorage",
			storageSetting + "azure.container.name":    storeBucket,
			storageSetting + "azure.connection.string": "AccountName=" + azureAccount + ";AccountKey=" + azureKey + ";BlobEndpoint=" + server.endpoint,
		}, 3)
		t.checkRefused(withSettings(server.settings, "azure.account.key", "d3Jvbmc="), "403")
		t.checkRefused(withBucket(server.settings, "missing"), "create the container")
		t.checkBlobWithSnapshot(server)
	})
	s.runWithStore("stores/gcs", fakeGCS, func(t *c, server objectServer) {
		t.checkContract(server.settings, 1010)
		t.checkContract(withSettings(server.settings, "gcs.resumable.upload.chunk.size", "2621440"), 3)
	})
}

// withSettings returns a copy with other values for pairs of a key below rsm.config.storage and its value.
func withSettings(settings map[string]string, pairs ...string) map[string]string {
	settings = maps.Clone(settings)
	for i := 0; i < len(pairs); i += 2 {
		settings[storageSetting+pairs[i]] = pairs[i+1]
	}
	return settings
}

func withBucket(settings map[string]string, bucket string) map[string]string {
	settings = maps.Clone(settings)
	settings[storeURLSetting] = strings.Replace(settings[storeURLSetting], "/"+storeBucket, "/"+bucket, 1)
	return settings
}

// openStore opens the store of a broker's settings.
func (t *c) openStore(settings map[string]string) objects.Store {
	o := objects.Options{URL: settings[storeURLSetting], Plugin: map[string]string{}, Timeout: waitLimit}
	for key, value := range settings {
		o.Plugin[strings.TrimPrefix(key, "rsm.config.")] = value
	}
	store, err := objects.Open(o)
	t.check(err)
	return store
}

func (t *c) checkContract(settings map[string]string, keys int) {
	store := t.openStore(settings)
	defer store.Close()
	// The largest object needs two parts of the default size.
	t.check(objectstest.Contract{Store: store, LargeBytes: 26 << 20, ManyKeys: keys}.Check(context.Background()))
}

func (t *c) checkRefused(settings map[string]string, reason string) {
	store := t.openStore(settings)
	defer store.Close()
	if _, err := store.Size(context.Background(), "key"); err == nil || !strings.Contains(err.Error(), reason) {
		t.fatalf("Size returned %v, want %q", err, reason)
	}
}

func (t *c) checkBlobWithSnapshot(server objectServer) {
	store, ctx := t.openStore(server.settings), context.Background()
	defer store.Close()
	t.check(store.Put(ctx, "key", strings.NewReader("x"), 1))
	t.send(t.request(http.MethodPut, server.endpoint+"/"+storeBucket+"/key?comp=snapshot&"+azureSAS(), ""))
	t.check(store.Delete(ctx, "key"))
	t.checkRefused(server.settings, objects.ErrNotFound.Error())
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// checkUnfinishedUpload calls AbortUploads while an upload waits for more data.
func (t *c) checkUnfinishedUpload(settings map[string]string) {
	store, ctx := t.openStore(withSettings(settings, "s3.multipart.upload.part.size", "5242880")), context.Background()
	defer store.Close()
	abort := readerFunc(func([]byte) (int, error) {
		for _, c := range []struct {
			prefix string
			age    time.Duration
			want   int
		}{{"up +/", time.Hour, 0}, {"other/", -time.Hour, 0}, {"up +/", -time.Hour, 1}, {"up +/", -time.Hour, 0}} {
			if n, err := store.AbortUploads(ctx, c.prefix, time.Now().Add(-c.age)); n != c.want || err != nil {
				t.fatalf("AbortUploads with %+v returned %d, %v", c, n, err)
			}
		}
		return 0, io.EOF
	})
	body := io.MultiReader(strings.NewReader(strings.Repeat("x", 6<<20)), abort, iotest.ErrReader(objectstest.ErrInjected))
	if _, err := store.PutStream(ctx, "up +/key", body); err == nil {
		t.fatalf("an aborted upload succeeded")
	}
}
