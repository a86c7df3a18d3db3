// Package integrity decides what a replica does about records that its log lacks. It is pure: package replica
// gives it the facts, and carries out the decisions. docs/internals/integrity.md explains the design.
package integrity
