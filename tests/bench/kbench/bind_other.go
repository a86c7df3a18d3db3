//go:build !linux

package main

import "syscall"

func choosePortLate(string, string, syscall.RawConn) error { return nil }
