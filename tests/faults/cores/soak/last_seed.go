package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// lastSeed returns the number in the file, or 0 if there is no file.
func lastSeed(path string) (uint64, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	last, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s must contain one number: %w", path, err)
	}
	return last, nil
}

// storeLastSeed writes the seed to the file, unless the file has a higher one.
func storeLastSeed(path string, seed uint64) error {
	last, err := lastSeed(path)
	if err != nil || seed <= last {
		return err
	}
	return os.WriteFile(path, fmt.Appendln(nil, seed), 0o644)
}
