package configs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ReadRegularFile returns the content of a file that a property names. It refuses files with more than maxBytes, and
// also devices and pipes, because they may have no end.
func ReadRegularFile(path string, maxBytes int64) ([]byte, error) {
	if err := checkRegularFile(path, maxBytes); err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// OpenRegularFile is like ReadRegularFile, but only opens the file.
func OpenRegularFile(path string, maxBytes int64) (*os.File, error) {
	if err := checkRegularFile(path, maxBytes); err != nil {
		return nil, err
	}
	return os.Open(path)
}

func checkRegularFile(path string, maxBytes int64) error {
	st, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case !st.Mode().IsRegular():
		return &fs.PathError{Op: "read", Path: path, Err: errors.New("not a regular file")}
	case st.Size() > maxBytes:
		return fmt.Errorf("%s has %d bytes: at most %d are read", path, st.Size(), maxBytes)
	}
	return nil
}
