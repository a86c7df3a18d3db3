package cloud

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"
)

var downloadHeaders = []string{"Content-Encoding", "Content-Length", "Content-Range", "Content-Type", "Date",
	"X-Goog-Generation", "X-Goog-Hash", "X-Goog-Stored-Content-Encoding"}

// dropHeaders removes headers that gregor does not need. The SDKs fail a call if they cannot parse one of them.
func dropHeaders(response *http.Response, kind callKind) {
	h := response.Header
	if kind == downloadCall && response.StatusCode/100 == 2 {
		maps.DeleteFunc(h, func(name string, _ []string) bool { return !slices.Contains(downloadHeaders, name) })
	}
	h.Del("Last-Modified")
	if _, err := time.Parse(time.RFC1123, h.Get("Date")); err != nil {
		h.Del("Date")
	}
	// Azure's SDK gives up at once if the server asks for a longer pause than the longest of its own.
	if seconds, err := strconv.Atoi(h.Get("Retry-After")); err != nil || seconds > int(maxRetryDelay/time.Second) {
		h.Del("Retry-After")
	}
}

// doChecked is Do with a check of a successful response. The SDKs read any document as an empty result.
func (c *client) doChecked(r *http.Request, check func(document []byte) error) (*http.Response, error) {
	response, err := c.Do(r)
	if err != nil || response.StatusCode/100 != 2 {
		return response, err
	}
	defer response.Body.Close()
	document, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	if err := check(document); err != nil {
		return nil, permanent{err}
	}
	response.Body = io.NopCloser(bytes.NewReader(document))
	return response, nil
}
