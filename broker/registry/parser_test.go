package registry

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

func TestCacheCountsTheMemoryOfSchemas(t *testing.T) {
	for _, c := range []struct {
		format                  schemas.Format
		whole, field, separator string
	}{
		{schemas.Avro, `{"type":"record","name":"R%d","fields":[%s]}`, `{"name":"field_%d","type":["null","string"],"default":null}`, ","},
		{schemas.Protobuf, `syntax = "proto3"; message R%d { %s }`, `string field_%d = %[1]d;`, " "},
		{schemas.JSON, `{"title":"R%d","type":"object","properties":{%s}}`, `"field_%d":{"type":"string"}`, ","},
	} {
		for _, size := range []int{5, 200} {
			t.Run(fmt.Sprint(c.format, size), func(t *testing.T) {
				var fields []string
				for i := range size {
					fields = append(fields, fmt.Sprintf(c.field, i+1))
				}
				add := func(cache *schemaCache, i int) {
					if _, err := cache.parse(c.format, fmt.Sprintf(c.whole, i, strings.Join(fields, c.separator)), nil); err != nil {
						t.Fatal(err)
					}
				}
				add(&schemaCache{}, 0) // the parser's own tables
				heap, cache := allocations.Live(t), &schemaCache{limit: maxCacheBytes}
				for i := range 2000 / size {
					add(cache, i)
				}
				heap.WantCounted(t, func() int { return cache.bytes })
			})
		}
	}
}
