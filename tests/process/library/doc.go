// Package library tests the Go API, the root package and gregortest, as a program that imports them would use it.
package library
