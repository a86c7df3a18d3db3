package arch

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// completeFileMaps contains the packages whose comment lists all their source files, in indented lines.
var completeFileMaps = []string{
	"broker/replica", "broker/replica/disks", "broker/replica/follower", "broker/replica/integrity",
	"broker/replica/maintenance", "protocol/security/kerberos", "storage/logdir/retired",
}

// mappedFile matches the name of a Go file. A name with a slash belongs to another package.
var mappedFile = regexp.MustCompile(`[\w/]+\.go\b`)

func TestFileMapsAreComplete(t *testing.T) {
	for _, pkg := range completeFileMaps {
		var files, mapped []string
		var mapFile string
		for _, s := range load(t) {
			if s.pkg != pkg || s.test {
				continue
			}
			files = append(files, path.Base(s.path))
			if names := mappedFiles(s.file.Doc.Text()); len(names) > 0 {
				mapped, mapFile = names, s.path
			}
		}
		if mapFile == "" {
			t.Errorf("%s: no package comment with a map of files", pkg)
			continue
		}
		for _, name := range files {
			if name != path.Base(mapFile) && !slices.Contains(mapped, name) {
				t.Errorf("%s omits %s: add the file to the map, under its subject", mapFile, name)
			}
		}
		for _, name := range mapped {
			if !slices.Contains(files, name) {
				t.Errorf("%s names %s, which is no source file of the package", mapFile, name)
			}
		}
	}
}

// mappedFiles returns the package's own files that the indented lines of its comment name.
func mappedFiles(comment string) (names []string) {
	for line := range strings.Lines(comment) {
		if strings.HasPrefix(line, "\t") {
			names = append(names, mappedFile.FindAllString(line, -1)...)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return strings.Contains(name, "/") })
}
