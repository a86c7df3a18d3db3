package cloud_test

import (
	"testing"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/objects/cloud"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

// tests/interop checks the same contract against servers for S3, Google Cloud Storage and Azure.
func TestContract(t *testing.T) {
	server, s3 := startS3(t)
	cloud.SetParts(s3, 100_000, 10_000)
	other, _ := startS3(t)
	o := other.Options()
	o.Plugin["storage.aws.checksum.check.enabled"] = "true"
	withCRC := open(t, o)
	cloud.SetParts(withCRC, 70_000, 10_000)
	for name, store := range map[string]objects.Store{
		"S3":          s3,
		"S3 with CRC": withCRC,
	} {
		t.Run(name, func(t *testing.T) {
			must(t, objectstest.Contract{Store: store, LargeBytes: 300_000, ManyKeys: 12}.Check(t.Context()))
		})
	}
	if n := server.Uploads(); n != 0 {
		t.Errorf("%d uploads are unfinished", n)
	}
}
