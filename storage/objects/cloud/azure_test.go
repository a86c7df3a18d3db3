package cloud_test

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc64"
	"testing"

	"github.com/gregorbroker/gregor/storage/objects"
)

func TestAzureListsAndErrors(t *testing.T) {
	const sas = "sig=hush%2Bsig%3D&sv=2021"
	const modified = "<Last-Modified>Fri, 02 Jan 2026 03:04:05 GMT</Last-Modified>"
	crc := base64.StdEncoding.EncodeToString(binary.LittleEndian.AppendUint64(nil, crc64.Checksum([]byte("data"), crc64.MakeTable(0x9a6c9329ac4bc9b5))))
	store := open(t, options(t, "azure://a/c?endpoint="+script(t, []string{"X-Ms-Content-Crc64", "Content-Md5", "X-Ms-Delete-Snapshots"},
		exchange{"GET /c?comp=list&maxresults=1000&prefix=p&restype=container&" + sas, 200, "", "\uFEFF<?xml version=\"1.0\" encoding=\"utf-8\"?><EnumerationResults><Blobs/><NextMarker>2!=</NextMarker></EnumerationResults>"},
		exchange{"GET /c?comp=list&marker=2%21%3D&maxresults=1000&prefix=p&restype=container&" + sas, 503, "X-Ms-Error-Code: ServerBusy", ""},
		exchange{"GET /c?comp=list&marker=2%21%3D&maxresults=1000&prefix=p&restype=container&" + sas, 200, "", `<EnumerationResults><Blobs>
			<Blob><Name>p</Name><Properties>` + modified + `<ResourceType>directory</ResourceType></Properties></Blob>
			<Blob><Name>p/%41</Name><Properties>` + modified + `<Content-Length>3</Content-Length></Properties></Blob>
			<Blob><Name Encoded="true">p/%41%2B</Name></Blob></Blobs><NextMarker/></EnumerationResults>`},
		exchange{"GET /c/p%2Fa%20+?" + sas, 404, "X-Ms-Error-Code: BlobNotFound", ""},
		exchange{"DELETE /c/key?" + sas + " include", 404, "X-Ms-Error-Code: BlobNotFound", ""},
		exchange{"DELETE /c/key?" + sas + " include", 404, "", "\uFEFF<Error><Code>ContainerNotFound</Code><Message>Not there.\nRequestId:1</Message></Error>"},
		exchange{"PUT /c/key?" + sas + " " + crc + " data", 400, "X-Ms-Error-Code: Crc64Mismatch", ""},
		exchange{"PUT /c/key?" + sas + " " + crc + " data", 500, "X-Ms-Error-Code: FeatureNotSupported", ""},
		exchange{"PUT /c/key?" + sas + " jXd/OF09/siBXSD3SWAm3A== data", 201, "Content-Md5: b3RoZXI=", ""},
		exchange{"PUT /c/key?" + sas + " jXd/OF09/siBXSD3SWAm3A== data", 201, "", ""},
	), azureKeys))
	if keys, err := list(t, store, "p"); keys != "[p/%41][p/A+]" || err != nil {
		t.Errorf("List = %s, %v", keys, err)
	}
	if _, err := store.Size(t.Context(), "p/a +"); !errors.Is(err, objects.ErrNotFound) {
		t.Errorf("Size = %v", err)
	}
	must(t, store.Delete(t.Context(), "key"))
	wantError(t, store.Delete(t.Context(), "key"), "ContainerNotFound: Not there: create the container")
	must(t, put(t, store, "key", []byte("data")))
}
