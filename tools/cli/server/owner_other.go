//go:build !unix

package server

func isForeign(string) bool { return false }
