//go:build !unix

package command

import "os"

// belongsToScript returns false, because only process groups show that.
func belongsToScript(*os.File) bool { return false }
