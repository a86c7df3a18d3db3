//go:build !linux

package main

// cpuOf returns 0: only Linux has a CPU clock for other processes.
func cpuOf(int) float64 { return 0 }
