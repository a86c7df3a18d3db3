package remote

// The benchmarks need S3, so s3.json adds this file to the tests. With a build tag instead, `go mod tidy` would download
// the clouds' SDKs for each user of gregortest.
import _ "github.com/gregorbroker/gregor/storage/objects/cloud"
