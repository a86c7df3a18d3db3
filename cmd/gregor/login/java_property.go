package login

import (
	"os"
	"strings"
)

func javaProperty(name string) (v string) {
	for option := range strings.FieldsSeq(os.Getenv("KAFKA_OPTS")) {
		if value, ok := strings.CutPrefix(option, "-D"+name+"="); ok {
			v = value
		}
	}
	return v
}
