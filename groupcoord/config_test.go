package groupcoord

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/consumer"
	"github.com/gregorbroker/gregor/groupcoord/modern"
)

// TestEveryFieldOfTheConfigurationIsRead checks that the package uses every field of Config.
// TestEveryKeyOfGroupsHasAnEffect in broker/coord checks that every configuration key sets a field.
func TestEveryFieldOfTheConfigurationIsRead(t *testing.T) {
	for folder, kinds := range map[string][]reflect.Type{
		".":          {reflect.TypeFor[Config]()},
		"consumer":   {reflect.TypeFor[consumer.Config]()},
		"[cms][oh]*": {reflect.TypeFor[modern.Settings]()}, // the packages consumer, modern and share
	} {
		files, err := filepath.Glob(filepath.Join(folder, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		var code strings.Builder
		for _, f := range files {
			if strings.HasSuffix(f, "_test.go") {
				continue
			}
			src, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			code.Write(src)
		}
		for _, kind := range kinds {
			for i := range kind.NumField() {
				name := kind.Field(i).Name
				if !regexp.MustCompile(`\.` + name + `\b`).MatchString(code.String()) {
					t.Errorf("nothing in groupcoord/%s reads %s.%s", folder, kind, name)
				}
			}
		}
	}
}
