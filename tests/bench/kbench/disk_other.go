//go:build !linux

package main

import (
	"context"
	"errors"
)

var diskRate, diskSync, volume = needsLinux, needsLinux, needsLinux

func needsLinux(context.Context, options) error { return errors.New("this mode needs Linux") }
