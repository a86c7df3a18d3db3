//go:build !linux

package main

import (
	"errors"
	"os"
)

// dropCache does nothing: this system has no call to remove a file from the page cache.
func dropCache(*os.File) error { return nil }

func startWriteback(*os.File, int64) error { return errors.ErrUnsupported }

func isCached(*os.File, int64) (bool, error) { return false, errors.ErrUnsupported }
