package objects_test

import (
	"testing"
	"time"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func TestContract(t *testing.T) {
	for name, store := range map[string]objects.Store{
		"memory":              objectstest.NewFaulty(objectstest.NewMemory()),
		"folder":              objects.Folder(vfs.OS, t.TempDir()),
		"directory in memory": objects.Folder(vfs.NewMemWithClock(time.Now), "/a/b"),
	} {
		t.Run(name, func(t *testing.T) {
			must(t, objectstest.Contract{Store: store, LargeBytes: 300_000, ManyKeys: 12}.Check(t.Context()))
		})
	}
}
