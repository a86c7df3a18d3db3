package dump

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/storage/check/checktest"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// kafkaCall has the arguments of AsKafka.
type kafkaCall struct {
	KafkaOptions
	decoder Decoder
}

func asKafka(t testing.TB, fs vfs.FS, o kafkaCall, files ...string) (stdout, stderr string, failed int) {
	t.Helper()
	o.Key, o.Value, o.Escape = func(b []byte) string { return string(b) }, func(b []byte) string { return string(b) }, func(s string) string { return s }
	o.MaxBytes = cmp.Or(o.MaxBytes, -1)
	var out, notes bytes.Buffer
	failed, err := AsKafka(fs, files, o.decoder, o.KafkaOptions, &out, &notes)
	must(t, err)
	return out.String(), notes.String(), failed
}

// The sums are those of the output of kafka-dump-log 4.3.1 for the same files in sorted order:
//
//	kafka-dump-log.sh --files FILES OPTIONS | grep -v '^Dumping \| is empty\.$' | sha256sum
func TestPrintsWhatKafkaPrints(t *testing.T) {
	fs := kafkas(t)
	all, err := checktest.Kafkas()
	must(t, err)
	decoded := func(d Decoder) kafkaCall { return kafkaCall{KafkaOptions{Records: true, Contents: true}, d} }
	for _, c := range []struct {
		files string
		o     kafkaCall
		sum   string
	}{
		{"log-*/*.log", kafkaCall{KafkaOptions: KafkaOptions{Records: true}}, "c500368b596a7fad"},
		{"log-txn-*/*.log", kafkaCall{KafkaOptions: KafkaOptions{MaxBytes: 5000}}, "a620f8227d5551e7"},
		{"*/*index", kafkaCall{KafkaOptions: KafkaOptions{}}, "13f01d2aa27139a7"},
		{"*/*.snapshot", kafkaCall{KafkaOptions: KafkaOptions{}}, "ca75956ddc124ba3"},
		{"__cluster*/*.log", decoded(Metadata), "f86854a055112fbb"},
		{"__cluster*/*.checkpoint", decoded(Metadata), "e5c029317d261a02"},
		{"__consumer*/*.log", decoded(Groups), "66efd60864d6b835"},
		{"__transaction*/*.log", decoded(Transactions), "29319a0dfde0af94"},
		{"__share*/*.log", decoded(Shares), "1853ebb402666b16"},
	} {
		var files []string
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if ok, _ := path.Match(c.files, name); ok {
				files = append(files, "/d/"+name)
			}
		}
		out, notes, failed := asKafka(t, fs, c.o, files...)
		out = regexp.MustCompile(`(?m)^(Dumping .*|.* is empty\.)\n`).ReplaceAllString(out, "")
		if sum := fmt.Sprintf("%x", sha256.Sum256([]byte(out))); !strings.HasPrefix(sum, c.sum) || failed > 0 {
			t.Errorf("%s: sum %s, %d problems:\n%s\n%.3000s", c.files, sum, failed, notes, out)
		}
	}
}

func TestAsKafkaGoesOnAfterDamage(t *testing.T) {
	all, err := checktest.Kafkas()
	must(t, err)
	const name = "/d/00000000000000000000"
	fs, log := vfs.NewMem(), slices.Clone(all["log-none-0/00000000000000000000.log"])
	log[70] ^= 1
	write(t, fs, name+".log", append(log, 1, 2, 3))
	write(t, fs, name+".index", []byte{0, 0, 9, 9, 0, 0, 0, 0})
	write(t, fs, name+".timeindex", []byte{0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 9, 9})
	out, notes, failed := asKafka(t, fs, kafkaCall{KafkaOptions: KafkaOptions{Records: true}}, "/d/1.log", name+".log", name+".index", name+".timeindex")
	wants(t, out, "isvalid: false\nbaseOffset", "isvalid: true\n| offset", "Found 3 invalid bytes at the end of 00000000000000000000.log\n", "offset: 2313 position: 0\n")
	wants(t, notes, "/d/1.log", "Mismatches in :"+name+".index\n  Index offset: 2313, log offset: ", "Indexed offset: 2313, found log offset: -1")
	if failed != 5 {
		t.Errorf("%d problems, want 5", failed)
	}
}
