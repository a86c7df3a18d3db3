//go:build cloudbench

package remote

// Only the benchmarks need S3, so the tests do not link the SDKs.
import _ "github.com/gregorbroker/gregor/storage/objects/cloud"
