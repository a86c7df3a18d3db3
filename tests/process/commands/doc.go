// Package commands tests the program gregor as a process: its commands and scripts, its console, signals and exit codes.
package commands
