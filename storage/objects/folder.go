package objects

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/storage/vfs"
)

// uploadSuffix ends the name of a file that is still being written. Such a file is not an object.
const uploadSuffix = ".uploading"

// Folder returns a Store with one file per object below root. Several processes may share the folder. The first upload
// creates it. A context is checked between the calls to the file system, and cannot end a call that hangs.
func Folder(fsys vfs.FS, root string) Store {
	return &folder{fs: fsys, root: filepath.Clean(root)}
}

type folder struct {
	fs   vfs.FS
	root string
	used atomic.Bool // an upload has found or created the root
}

// String must not change: data directories store it as the identity of their remote store.
func (f *folder) String() string { return "folder " + f.root }

func (f *folder) Close() {}

// fileOf returns the name of a key's file, which is always below the root. It also returns the context's error.
func (f *folder) fileOf(ctx context.Context, key string) (string, error) {
	if err := CheckKey(key); err != nil {
		return "", err
	}
	// Unlike filepath.Localize, this accepts the topic con.events on Windows, whose folder vfs can create.
	isLocal := fs.ValidPath(key) && !strings.Contains(key, "\x00") &&
		(filepath.Separator == '/' || !strings.ContainsAny(key, `:\`))
	if !isLocal || strings.HasSuffix(key, uploadSuffix) {
		return "", fmt.Errorf("%w %q: in a directory it must be a relative path without empty parts that does not end with %s", ErrBadKey, key, uploadSuffix)
	}
	return filepath.Join(f.root, filepath.FromSlash(key)), ctx.Err()
}

func (f *folder) Put(ctx context.Context, key string, body io.ReaderAt, size int64) error {
	_, err := f.PutStream(ctx, key, readExactly(body, size))
	return err
}

func (f *folder) PutStream(ctx context.Context, key string, body io.Reader) (int64, error) {
	name, err := f.fileOf(ctx, key)
	if err != nil {
		return 0, err
	}
	// The temporary name does not contain the object's name, which may already have the greatest allowed length.
	temporary := filepath.Join(filepath.Dir(name), rand.Text()+uploadSuffix)
	file, err := f.create(temporary)
	if err != nil {
		return 0, err
	}
	size, err := writeAndSync(ctx, file, body)
	if err = errors.Join(err, file.Close()); err == nil {
		err = f.fs.Rename(temporary, name)
	}
	if err != nil {
		_ = f.remove(temporary) // AbortUploads finds the file if this fails too
		return 0, err
	}
	return size, f.syncParents(name)
}

// create creates a file and its folders. It tries again if a concurrent deletion removes a folder that is still empty.
func (f *folder) create(name string) (file vfs.File, err error) {
	for range 100 {
		if err = f.createRoot(); err == nil {
			err = f.fs.MkdirAll(filepath.Dir(name))
		}
		if err == nil {
			file, err = f.fs.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return file, err
}

// createRoot durably creates the root if it is missing, unless an earlier upload has used it.
func (f *folder) createRoot() error {
	existing, used := f.root, f.used.Load()
	for existing != filepath.Dir(existing) {
		if _, err := f.fs.Stat(existing); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		existing = filepath.Dir(existing)
	}
	if existing == f.root {
		f.used.Store(true)
		return nil
	}
	if used { // the objects would be hidden when the mount returns
		return fmt.Errorf("the directory %s has vanished: mount it again", f.root)
	}
	err := f.fs.MkdirAll(f.root)
	for dir := f.root; err == nil && dir != existing; {
		dir = filepath.Dir(dir)
		err = f.fs.SyncDir(dir)
	}
	if err == nil {
		f.used.Store(true)
	}
	return err
}

// syncParents syncs all folders from a file's up to the root, because another upload may have created one of them and
// not synced it yet.
func (f *folder) syncParents(name string) error {
	for name != f.root {
		name = filepath.Dir(name)
		if err := f.fs.SyncDir(name); err != nil {
			return err
		}
	}
	return nil
}

func writeAndSync(ctx context.Context, file vfs.File, body io.Reader) (size int64, err error) {
	buffer := copyBuffers.Get().(*[copyBufferBytes]byte)
	defer copyBuffers.Put(buffer)
	for ctx.Err() == nil {
		n, readErr := body.Read(buffer[:])
		if _, err := file.WriteAt(buffer[:n], size); err != nil {
			return 0, err
		}
		size += int64(n)
		if readErr == io.EOF {
			return size, file.Sync()
		} else if readErr != nil {
			return 0, readErr
		}
	}
	return 0, ctx.Err()
}

// open opens an object's file and returns its size.
func (f *folder) open(ctx context.Context, key string) (vfs.File, int64, error) {
	name, err := f.fileOf(ctx, key)
	if err != nil {
		return nil, 0, err
	}
	if _, err := f.sizeOf(name); err != nil {
		return nil, 0, err
	}
	file, err := f.fs.OpenFile(name, os.O_RDONLY)
	if isMissing(err) {
		return nil, 0, fmt.Errorf("%s: %w", name, ErrNotFound)
	} else if err != nil {
		return nil, 0, err
	}
	size, err := file.Size()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, size, nil
}

func (f *folder) Get(ctx context.Context, key string, from int64, into []byte) error {
	file, size, err := f.open(ctx, key)
	if err != nil {
		return err
	}
	defer file.Close()
	if from > size-int64(len(into)) {
		return fmt.Errorf("%s has %d bytes, not %d: %w", file.Name(), size, from+int64(len(into)), ErrShort)
	}
	_, err = io.ReadFull(io.NewSectionReader(file, from, int64(len(into))), into)
	return err
}

func (f *folder) GetAll(ctx context.Context, key string, limit int64) ([]byte, error) {
	file, size, err := f.open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if size > limit {
		return nil, fmt.Errorf("%s has more than %d bytes: %w", file.Name(), limit, ErrTooLarge)
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(file, 0, size), data); err != nil {
		return nil, err
	}
	return data, nil
}

func (f *folder) Size(ctx context.Context, key string) (int64, error) {
	name, err := f.fileOf(ctx, key)
	if err != nil {
		return 0, err
	}
	return f.sizeOf(name)
}

func (f *folder) sizeOf(name string) (int64, error) {
	info, err := f.fs.Stat(name)
	if isMissing(err) || err == nil && info.IsDir {
		return 0, fmt.Errorf("%s: %w", name, ErrNotFound)
	}
	return info.Size, err
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

func (f *folder) Delete(ctx context.Context, keys ...string) error {
	changed := map[string]bool{}
	for _, key := range keys {
		name, err := f.fileOf(ctx, key)
		if err != nil {
			return err
		}
		if _, err = f.sizeOf(name); err == nil {
			err = f.remove(name)
		}
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		changed[filepath.Dir(name)] = true
	}
	for dir := range changed {
		err := f.fs.SyncDir(dir)
		for isMissing(err) && dir != f.root {
			dir = filepath.Dir(dir)
			err = f.fs.SyncDir(dir)
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}

// remove removes a file, and the folders below the root that are then empty.
func (f *folder) remove(name string) error {
	if err := f.fs.Remove(name); err != nil && !isMissing(err) {
		return err
	}
	for dir := filepath.Dir(name); dir != f.root; dir = filepath.Dir(dir) {
		if !f.isEmpty(dir) || f.fs.Remove(dir) != nil {
			break
		}
	}
	return nil
}

// isEmpty keeps remove from unlinking a symbolic link to a folder with objects.
func (f *folder) isEmpty(dir string) bool {
	entries, err := f.fs.ReadDir(dir)
	return err == nil && len(entries) == 0
}

func (f *folder) List(ctx context.Context, prefix string, each func(Object) error) error {
	return f.walk(ctx, prefix, func(key string) bool {
		return strings.HasPrefix(key, prefix) && !strings.HasSuffix(key, uploadSuffix)
	}, each)
}

// AbortUploads cannot tell the key of an upload, only its folder. So it leaves the uploads in a folder of which the
// prefix covers only some names.
func (f *folder) AbortUploads(ctx context.Context, prefix string, before time.Time) (aborted int, err error) {
	err = f.walk(ctx, prefix, func(key string) bool {
		dir, _ := path.Split(key)
		return strings.HasPrefix(dir, prefix) && strings.HasSuffix(key, uploadSuffix)
	}, func(o Object) error {
		if !o.Modified.Before(before) {
			return nil
		}
		err := f.remove(filepath.Join(f.root, filepath.FromSlash(o.Key)))
		if err == nil {
			aborted++
		}
		return err
	})
	return aborted, err
}

// walk calls each for the wanted files. It reads only the folders that can have keys with the prefix.
func (f *folder) walk(ctx context.Context, prefix string, wanted func(key string) bool, each func(Object) error) error {
	start, _ := path.Split(prefix)
	if start != "" {
		if _, err := f.fileOf(ctx, strings.TrimSuffix(start, "/")); err != nil {
			return err
		}
	}
	var visit func(dir string) error
	visit = func(dir string) error {
		entries, err := f.fs.ReadDir(filepath.Join(f.root, filepath.FromSlash(dir)))
		if err != nil && !isMissing(err) {
			return err
		}
		err = ctx.Err()
		for i := 0; i < len(entries) && err == nil; i++ {
			switch e, key := entries[i], dir+entries[i].Name; {
			case e.IsDir && key != "lost+found" && strings.HasPrefix(key+"/", prefix):
				err = visit(key + "/")
			case !e.IsDir && wanted(key):
				err = f.describe(key, each)
			}
		}
		return err
	}
	return visit(start)
}

func (f *folder) describe(key string, each func(Object) error) error {
	info, err := f.fs.Stat(filepath.Join(f.root, filepath.FromSlash(key)))
	if isMissing(err) {
		return nil // deleted since the folder was read
	} else if err != nil {
		return err
	}
	return each(Object{Key: key, Size: info.Size, Modified: info.ModTime})
}
