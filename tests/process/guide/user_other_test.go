//go:build !unix

package guide

import "syscall"

// runAs is never called here, because only Unix has the user root.
func runAs(uint32) *syscall.SysProcAttr { return nil }
