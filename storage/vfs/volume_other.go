//go:build !linux

package vfs

import "errors"

// OpenVolume fails: the system has no call that syncs one file system and reports errors.
func (osFS) OpenVolume(string) (Volume, error) { return nil, errors.ErrUnsupported }
