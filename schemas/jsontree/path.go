package jsontree

import (
	"fmt"
	"slices"
	"strings"
)

// pathError is an error at a place inside a value.
type pathError struct {
	reversed []string
	cause    error
}

func (e *pathError) Unwrap() error { return e.cause }

func (e *pathError) Error() string {
	path := slices.Clone(e.reversed)
	slices.Reverse(path)
	return fmt.Sprintf("%.200s: %v", strings.Join(path, "."), e.cause)
}

// Within puts the name of a field before the path in err, which then reads "a.b: cause". It returns nil if err is nil.
func Within(field string, err error) error {
	if err == nil {
		return nil
	}
	inner, ok := err.(*pathError)
	if !ok {
		inner = &pathError{cause: err}
	}
	inner.reversed = append(inner.reversed, field)
	return inner
}
