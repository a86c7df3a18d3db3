//go:build !unix

package command

import (
	"context"
	"io"
	"os"
)

// belongsToScript returns false, because only process groups show that.
func belongsToScript(*os.File) bool { return false }

// awaitKeyboard assumes that a person can type, because this system cannot wait for input without reading it.
func awaitKeyboard(context.Context, *os.File, io.Writer) (typed string, err error) { return "", nil }
