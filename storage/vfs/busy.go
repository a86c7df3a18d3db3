package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

// ErrBusy means that an operation was refused because a file is open, for example in a virus scanner. The disk is
// healthy, and the operation can be repeated. Only Windows and its shared folders have this rule.
var ErrBusy = errors.New("the file, or one in the directory, is open in some program")

// Unavailable reports whether an operation can be repeated later, because it has lacked a descriptor or met ErrBusy.
func Unavailable(err error) bool { return RanOut(err) || errors.Is(err, ErrBusy) }

// NotOpened reports whether an operation of a File has done nothing, because the file was Unavailable when it had to be
// opened again. A write can also meet ErrBusy after some of its bytes, at a range that another program has locked.
func NotOpened(err error) bool {
	failed, ok := errors.AsType[*fs.PathError](err)
	return RanOut(err) || ok && failed.Op == "open" && errors.Is(err, ErrBusy)
}

const (
	// shortWait is the time for which every operation on Windows is repeated. Scanners open each new file for a moment.
	shortWait = 2 * time.Second
	// longWait is the limit of AwaitRelease.
	longWait = 10 * time.Minute
)

// AwaitRelease repeats an operation while it returns ErrBusy, for up to ten minutes. It is for the steps of a change
// that can neither be undone nor be left to the next round.
func AwaitRelease(op func() error) error { return repeatWhileBusy(longWait, op) }

func repeatWhileBusy(limit time.Duration, op func() error) error {
	err := op()
	if !errors.Is(err, ErrBusy) {
		return err
	}
	began := time.Now()
	for pause := time.Millisecond; errors.Is(err, ErrBusy) && time.Since(began) < limit; {
		time.Sleep(pause)
		pause = min(2*pause, 100*time.Millisecond)
		err = op()
	}
	return err
}

// withCause adds a cause to a new error of package os, which keeps its type.
func withCause(err, cause error) error {
	switch e := err.(type) {
	case *fs.PathError:
		e.Err = fmt.Errorf("%w (%w)", cause, e.Err)
	case *os.LinkError:
		e.Err = fmt.Errorf("%w (%w)", cause, e.Err)
	}
	return err
}
