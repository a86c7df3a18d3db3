// Package system tests nodes as real processes, with features that only the operating system offers: signals,
// environment variables, full and frozen disks, cgroups, kernel TLS, a KDC and an identity provider.
package system
