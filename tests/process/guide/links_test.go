package guide

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// allPages returns README.md, the other pages for readers of the repository, and every page below docs.
func allPages(t *testing.T) map[string]*page {
	t.Helper()
	pages := map[string]*page{}
	for _, file := range []string{"README.md", "CHANGELOG.md", "CONTRIBUTING.md", "deploy/README.md", "tests/bench/README.md", "tests/bench/RESULTS.md"} {
		pages[file] = readPage(t, file)
	}
	err := fs.WalkDir(os.DirFS(root), "docs", func(file string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(file, ".md") {
			pages[file] = readPage(t, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

var link = regexp.MustCompile(`\]\(([^)\s]+)\)`)

// links returns the targets of the relative links of a page: a path from the root, and perhaps an anchor.
func (p *page) links() []string {
	var targets []string
	for _, m := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(p.prose, "code"), -1) {
		switch {
		case strings.Contains(m[1], "://"):
		case strings.HasPrefix(m[1], "#"):
			targets = append(targets, p.path+m[1])
		default:
			targets = append(targets, path.Join(path.Dir(p.path), m[1]))
		}
	}
	return targets
}

func resolve(pages map[string]*page, target string) error {
	file, anchor, _ := strings.Cut(target, "#")
	if _, err := fs.Stat(os.DirFS(root), file); err != nil {
		return err
	}
	if anchor != "" && (pages[file] == nil || !slices.Contains(pages[file].anchors, anchor)) {
		return fmt.Errorf("%s has no heading with the anchor %s", file, anchor)
	}
	return nil
}

func TestLinksResolve(t *testing.T) {
	pages := allPages(t)
	for _, wrong := range []string{"docs/absent.md", "README.md#absent"} {
		if resolve(pages, wrong) == nil {
			t.Errorf("a link to %s is accepted", wrong)
		}
	}
	found := 0
	for file, p := range pages {
		for _, target := range p.links() {
			found++
			if err := resolve(pages, target); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
	if found < len(pages) {
		t.Errorf("found only %d links", found)
	}
}

// TestIndexListsEveryPage accepts a page that is listed by the README.md of its own folder.
func TestIndexListsEveryPage(t *testing.T) {
	const index = "docs/README.md"
	pages := allPages(t)
	for file := range pages {
		listed := pages[index].links()
		if own := pages[path.Dir(file)+"/README.md"]; own != nil && own.path != file {
			listed = own.links()
		}
		if strings.HasPrefix(file, "docs/") && file != index && !slices.Contains(listed, file) {
			t.Errorf("%s is not in the index: add a row to %s", file, index)
		}
	}
}

var metricName = regexp.MustCompile(`\b(?:gregor|kafka)_[a-z0-9_]+`)

// notMetrics are programs, fixtures and files whose names look like those of metrics.
var notMetrics = []string{"kafka_exporter", "kafka_protocol", "kafka_broker", "kafka_cluster", "gregor_kafka", "gregor_1"}

// TestMetricsExist compares the guide with the reference of metrics, which is generated from the code.
func TestMetricsExist(t *testing.T) {
	known := metricName.FindAllString(readPage(t, "docs/reference/metrics.md").prose, -1)
	found := 0
	for _, file := range guidePages(t) {
		for _, name := range metricName.FindAllString(readPage(t, file).prose, -1) {
			found++
			isPrefix := strings.HasSuffix(name, "_")
			matches := func(metric string) bool { return metric == name || isPrefix && strings.HasPrefix(metric, name) }
			if !slices.Contains(notMetrics, name) && !slices.ContainsFunc(known, matches) {
				t.Errorf("%s: there is no metric %s", file, name)
			}
		}
	}
	if found < 30 {
		t.Errorf("found only %d metrics", found)
	}
}
