package objects

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
)

const urlForms = "write s3://bucket/prefix, gs://bucket/prefix, azure://account/container/prefix or file:///path"

// location is a parsed URL of a store.
type location struct {
	scheme  string
	account string // only in Azure
	bucket  string // the container in Azure, and the root of a folder
	prefix  string
	query   url.Values
}

// ParseURL checks the form of a store's URL and returns its prefix, which the caller puts before each key. The prefix is
// empty or ends with a slash. It is always empty for a folder.
func ParseURL(raw string) (prefix string, err error) {
	l, err := parseLocation(raw)
	return l.prefix, err
}

// parseLocation never quotes the URL in an error, because somebody may have put a secret into it.
func parseLocation(raw string) (location, error) {
	u, err := url.Parse(strings.TrimSpace(raw))
	if err != nil || u.Opaque != "" || u.Fragment != "" {
		return location{}, errors.New("the store's URL is malformed: " + urlForms)
	}
	if u.User != nil {
		return location{}, errors.New("the store's URL contains credentials: put them into the environment or into rsm.config.storage.* settings")
	}
	l := location{scheme: u.Scheme, bucket: u.Host, prefix: strings.Trim(u.Path, "/")}
	if l.query, err = url.ParseQuery(u.RawQuery); err != nil {
		return location{}, errors.New("the parameters of the store's URL are malformed: write ?name=value&name=value")
	}
	switch u.Scheme {
	case "file":
		return folderLocation(u)
	case "azure":
		l.account = u.Host
		l.bucket, l.prefix, _ = strings.Cut(l.prefix, "/")
	case "s3", "gs":
	default:
		return location{}, errors.New("the store's URL has an unknown scheme: " + urlForms)
	}
	if u.Host == "" || l.bucket == "" || strings.Contains(u.Host, ":") {
		return location{}, errors.New("the store's URL names no bucket: " + urlForms + ", and name a server with ?endpoint=https://host:port")
	}
	if l.prefix != "" {
		if err := CheckKey(l.prefix); err != nil {
			return location{}, fmt.Errorf("the prefix in the store's URL: %w", err)
		}
		l.prefix += "/"
	}
	return l, nil
}

func folderLocation(u *url.URL) (location, error) {
	if u.Host != "" && u.Host != "localhost" || u.Path == "" || u.RawQuery != "" {
		return location{}, errors.New("the URL of a directory needs three slashes, an absolute path and no parameters: write file:///path")
	}
	root := u.Path
	if filepath.VolumeName(root[1:]) != "" { // file:///C:/path on Windows
		root = root[1:]
	}
	return location{scheme: u.Scheme, bucket: filepath.FromSlash(root)}, nil
}
