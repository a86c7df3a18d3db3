// Package promises tests the two promises of compatibility.
//
// Stored data opens whole. testdata/stored has data folders that earlier releases wrote, with what these
// releases answered about them. A release adds its own with `make record-data NAME=v1.2`.
//
// A program that follows the user docs keeps working, unless CHANGELOG.md gives the upgrade step. The generated
// reference shows each removal in a diff. This package writes the parts that need a running cluster:
// docs/reference/metrics.md, and the fields of all JSON output in testdata/json.txt. `make docs` updates both.
package promises
