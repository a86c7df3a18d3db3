package records

import _ "embed" // for Schemas

// Schemas describes the records of this package, in the format of package schema.
//
//go:embed groups.txt
var Schemas string
