package rig

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// Metrics returns all metrics of a node.
func Metrics(t *testing.T, srv *node.Server) string {
	t.Helper()
	return GetPage(t, HTTPAddress(t, srv)+"/metrics")
}

// Metric returns the value of a metric without labels.
func Metric(t *testing.T, srv *node.Server, name string) string {
	t.Helper()
	_, rest, _ := strings.Cut(Metrics(t, srv), "\n"+name+" ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// LoggedOnce checks that the text is in the node's log exactly once.
func LoggedOnce(t *testing.T, srv *node.Server, text string) {
	t.Helper()
	if n := strings.Count(srv.Output(), text); n != 1 {
		t.Errorf("%q is in the log %d times", text, n)
	}
}

// HTTPAddress returns the address of a node's HTTP port. A controller may answer requests before it
// opens this port.
func HTTPAddress(t *testing.T, srv *node.Server) string {
	t.Helper()
	var found [][]string // one port for each start of the node
	Until(t, "the HTTP port in the log", func() bool {
		found = boundHTTP.FindAllStringSubmatch(srv.Output(), -1)
		if len(found) == 0 {
			return false
		}
		c, err := loopback.Dial(found[len(found)-1][1]) // a controller may answer requests before it has logged its new port
		return err == nil && c.Close() == nil
	})
	return "http://" + found[len(found)-1][1]
}

// GetPage returns a page that must have the status 200.
func GetPage(t *testing.T, url string) string {
	t.Helper()
	status, text, err := loopback.Get(url)
	if err != nil || status != http.StatusOK {
		t.Fatalf("%s: %d %v\n%s", url, status, err, text)
	}
	return text
}

// AwaitAnswer waits until the status and the body of an HTTP response, separated by a blank, begin with `want`.
func AwaitAnswer(t *testing.T, srv *node.Server, path, want string) {
	t.Helper()
	var got string
	if err := Poll(Context(t), path, func() (bool, error) {
		status, text, err := loopback.Get(HTTPAddress(t, srv) + path)
		got = fmt.Sprint(status, " ", text)
		return strings.HasPrefix(got, want), err
	}); err != nil {
		t.Fatalf("%v: the answer is %q, not %q", err, got, want)
	}
}

// AwaitLine waits until a node has logged a line that matches, and returns all such lines.
func AwaitLine(t *testing.T, srv *node.Server, pattern string) (lines []string) {
	t.Helper()
	re := regexp.MustCompile(pattern + ".*")
	Until(t, "the line "+pattern, func() bool {
		lines = re.FindAllString(srv.Output(), -1)
		return len(lines) > 0
	})
	return lines
}
