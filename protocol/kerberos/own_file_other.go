//go:build !unix

package kerberos

import "github.com/gregorbroker/gregor/protocol/configs"

// readOwnFile returns the content of a regular file. Its owner is checked only on Unix.
func readOwnFile(path string) ([]byte, error) { return configs.ReadRegularFile(path, maxFileBytes) }
