//go:build !linux

package main

// cpuOf returns 0: only Linux has a CPU clock for other processes.
func cpuOf(int) float64 { return 0 }

// shareOneCore does nothing, because it only steadies the figures of cpuOf.
func shareOneCore(processes) error { return nil }
