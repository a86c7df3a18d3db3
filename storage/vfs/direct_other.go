//go:build !linux

package vfs

func openDirect(name string, flag int) (File, error) {
	f, err := openFile(name, flag, fileMode)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}
