//go:build !unix

package command

import (
	"context"
	"io"
	"os"
)

// belongsToScript returns false, because only process groups show that.
func belongsToScript(*os.File) bool { return false }

// readAnswer assumes that a person can type, because this system cannot wait for input without reading it.
func readAnswer(ctx context.Context, in *os.File, _ io.Writer) (string, error) {
	return readLine(ctx, in)
}
