package staterecords

import _ "embed" // for Schemas

// Schemas describes the records of this package, in the format of package schema.
//
//go:embed staterecords.txt
var Schemas string
