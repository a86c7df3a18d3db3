// Package arch checks the rules of docs/internals/architecture.md and docs/internals/style.md: which
// package may import which, which packages are pure, and how large files and
// functions may be. Each failure names the rule and what to do.
package arch
