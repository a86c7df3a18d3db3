// Package cloud adds S3, Google Cloud Storage and Azure Blob Storage to objects.Open, with the SDKs of their vendors. It also
// finds the keys for a login to Amazon MSK.
//
// The SDKs take long to compile and link, so only the program, the root package and the tests of these stores import it.
//
// # What the package adds to the SDKs
//
//   - An attempt ends after 30 s without progress, also in the middle of a body. client.go has the limits of retries.
//   - Parts for S3 and Azure are sent from their file, and a stream takes three buffers of 8 MiB. An upload to Google
//     takes 64 MiB divided by the number of running uploads, between 1 and 16 MiB. Settings can change these sizes.
//   - Data is hashed with SHA-256 only where it crosses a network without TLS.
//   - A missing bucket, or the page of another web server, is neither a missing object nor an empty list.
//   - An object in S3 gets a random mark in its metadata, by which an upload recognizes its success after a lost
//     response.
//   - Headers that a download does not need are removed, because the SDKs fail if they cannot parse one.
//   - The default chain of Amazon's SDK reads the environment of the process, and uses the store's proxy and
//     timeout. Incomplete keys, or an AWS profile without credentials, are an error, because the next source would be
//     another identity. A store on loopback never uses the machine's identity by default.
//   - If their renewal fails, keys for S3 are used until they expire or the store refuses them.
//   - Known keys and tokens are removed from errors, and the output of credential_process is never quoted.
//   - The SDKs export no metrics, and requests have the user agent "gregor".
package cloud

import (
	"github.com/gregorbroker/gregor/storage/objects"
)

func init() {
	objects.Register("s3", openS3)
	objects.Register("gs", openGCS)
	objects.Register("azure", openAzure)
}
