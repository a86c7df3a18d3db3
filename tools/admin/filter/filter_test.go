package filter

import (
	"strconv"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
)

func BenchmarkJSONPath(b *testing.B) {
	const item = `{"id":"b-17","name":"K\u00f6lner Wasser","price":12.5,"tags":["x","y"]},`
	order := `{"id":90071992,"note":"ring twice\n","items":[` + strings.Repeat(item, 8) + `{"id":"z"}],"customer":{"city":"Ulm"},"total":99.5}`
	for _, c := range []struct{ name, query, value string }{
		{"total", `$.total >= 100`, order},
		{"items", `$.items[*].id == "a"`, order},
		{"escapes", `$.total >= 100`, `{"payload":` + strconv.Quote(order) + `,"total":1}`},
		{"numbers", `$.samples[*] > 100`, `{"samples":[` + strings.Repeat("12.3456789012,", 50) + `1]}`},
	} {
		b.Run(c.name, func(b *testing.B) {
			f, err := Parse(c.query, "json", "value")
			if err != nil {
				b.Fatal(err)
			}
			record := &batch.Record{Value: []byte(c.value)}
			b.ReportAllocs()
			for b.Loop() {
				f.Matches(b.Context(), record)
			}
		})
	}
}
