package main

import (
	"strings"

	"github.com/gregorbroker/gregor/protocol/msgspec"
)

// qualify renames structs that have the same name in several records. It adds the name of the record
// to the name of the struct, because all structs are in one Go package.
func qualify(messages []msgspec.Message) {
	users := map[string]map[string]bool{}
	for i := range messages {
		eachStruct(messages[i].Fields, func(f *msgspec.Field) {
			if users[f.TypeName] == nil {
				users[f.TypeName] = map[string]bool{}
			}
			users[f.TypeName][messages[i].Name] = true
		})
	}
	for i := range messages {
		prefix := strings.TrimSuffix(messages[i].Name, "Value")
		eachStruct(messages[i].Fields, func(f *msgspec.Field) {
			if len(users[f.TypeName]) > 1 {
				f.TypeName = prefix + f.TypeName
			}
		})
	}
}

// eachStruct calls a function for each field that is a struct, at every depth.
func eachStruct(fields []msgspec.Field, visit func(*msgspec.Field)) {
	for i := range fields {
		if fields[i].Base == "struct" {
			eachStruct(fields[i].Fields, visit)
			visit(&fields[i])
		}
	}
}
