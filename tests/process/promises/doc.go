// Package promises tests the two promises of compatibility, and generates the reference pages of docs.
//
// Stored data opens whole. testdata/stored has data folders that earlier releases wrote, with what these
// releases answered about them. A release adds its own with `make record-data NAME=v1.2`.
//
// Programs keep working. The lists in testdata have what programs may rely on, one entry per line. They
// only grow: `make docs` adds new entries and removes none. The same extraction writes
// docs/reference/configuration.md, metrics.md and commands.md. This package extracts what needs a running
// cluster. Commands, scripts and properties are extracted by promises_test.go in cmd/gregor,
// tools/scripts and protocol/configs, where their tables are.
package promises
