package twin

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sort"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Served returns the versions of all keys that a broker supports on its client listener or its
// controller listener.
func Served(t Target) (map[int16]Range, error) {
	served := map[int16]Range{}
	for _, addr := range []string{t.Addr, t.Controller} {
		c, err := dial(addr)
		if err != nil {
			return nil, err
		}
		req := kmsg.NewPtrApiVersionsRequest()
		req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "twin", "1"
		resp, _, err := c.roundTrip(req)
		c.close()
		if err != nil {
			return nil, err
		}
		for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
			if _, ok := served[k.ApiKey]; !ok {
				served[k.ApiKey] = Range{k.MinVersion, k.MaxVersion}
			}
		}
	}
	return served, nil
}

// Write writes one file per key, NN_Name.txt. A heading "== title" precedes the lines of
// each response.
func (a Answers) Write(dir string) error {
	files := map[string]*bytes.Buffer{}
	keys := map[string]int16{}
	for k := range int16(kmsg.MaxKey + 1) {
		keys[kmsg.NameForKey(k)] = k
	}
	for _, t := range a.Titles() {
		name, _, _ := strings.Cut(t, " ")
		f := files[fileOf(keys[name])]
		if f == nil {
			f = &bytes.Buffer{}
			files[fileOf(keys[name])] = f
		}
		fmt.Fprintf(f, "== %s\n", t)
		for _, l := range a[t] {
			fmt.Fprintln(f, l)
		}
		fmt.Fprintln(f)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, b := range files {
		if err := os.WriteFile(filepath.Join(dir, name), b.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func fileOf(key int16) string { return fmt.Sprintf("%02d_%s.txt", key, kmsg.NameForKey(key)) }

// Read reads the files that Write has written.
func Read(dir string) (Answers, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("no recorded answers in %s", dir)
	}
	ans := Answers{}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			return nil, err
		}
		title := ""
		for sc := lines(b); sc.Scan(); {
			l := sc.Text()
			if t, ok := strings.CutPrefix(l, "== "); ok {
				title = t
				ans[title] = []string{}
			} else if l != "" {
				ans[title] = append(ans[title], l)
			}
		}
	}
	return ans, nil
}

func lines(b []byte) *bufio.Scanner {
	sc := bufio.NewScanner(bytes.NewReader(b))
	sc.Buffer(nil, 16<<20)
	return sc
}

// largestFrame is the largest size of a recorded request and its response together, in bytes. Larger
// messages would not test anything else.
const largestFrame = 6 << 10

// WriteFrames writes the shortest and the longest request and response of each key and version, up to
// largestFrame. The lines have the form "key version request response", with hexadecimal messages.
// If the function `keep` returns true for a key, the existing lines of the key remain and none are added.
func WriteFrames(path string, frames []Frame, keep func(key int16) bool) error {
	type kv struct{ k, v int16 }
	best := map[kv][2]Frame{}
	for _, f := range frames {
		n := len(f.Request) + len(f.Response)
		if n > largestFrame || keep(f.Key) {
			continue
		}
		id := kv{f.Key, f.Version}
		b, ok := best[id]
		if !ok || n < len(b[0].Request)+len(b[0].Response) {
			b[0] = f
		}
		if !ok || n > len(b[1].Request)+len(b[1].Response) {
			b[1] = f
		}
		best[id] = b
	}
	seen := map[string]bool{}
	out, err := keptFrames(path, keep)
	if err != nil {
		return err
	}
	for id, b := range best {
		for _, f := range b {
			l := fmt.Sprintf("%02d %02d %s %s", id.k, id.v, hex.EncodeToString(f.Request), hex.EncodeToString(f.Response))
			if !seen[l] {
				seen[l] = true
				out = append(out, l)
			}
		}
	}
	sort.Strings(out)
	return os.WriteFile(path, []byte("# Exchanges with Apache Kafka 4.4.0, without size prefixes: key, version, request, response. Recorded by tests/interop -record.\n"+strings.Join(out, "\n")+"\n"), 0o644)
}

func keptFrames(path string, keep func(key int16) bool) (out []string, err error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for sc := lines(b); sc.Scan(); {
		var key int16
		if _, err := fmt.Sscan(sc.Text(), &key); err == nil && keep(key) {
			out = append(out, sc.Text())
		}
	}
	return out, err
}
