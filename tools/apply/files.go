package apply

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/human"
)

// Load reads files, and the YAML files in folders and their subfolders. It reads no password.
func Load(paths []string) (*spec.File, error) {
	var sources []spec.Source
	for _, path := range paths {
		found, err := readSources(path)
		if err != nil {
			return nil, errors.New(human.Text(err.Error()))
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("%s has no *.yaml or *.yml files: name another directory", human.Text(path))
		}
		sources = append(sources, found...)
	}
	isKnown := map[string]bool{}
	isRepeated := func(s spec.Source) bool { // a file can be named beside its folder
		path, err := filepath.Abs(s.Name)
		wasKnown := err == nil && isKnown[path]
		isKnown[path] = true
		return wasKnown
	}
	return spec.Parse(slices.DeleteFunc(sources, isRepeated)...)
}

func readSources(path string) (sources []spec.Source, _ error) {
	if !isFolder(path) {
		raw, err := textfile.ReadBytes(path, spec.MaxBytes)
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(textfile.NewReader(bytes.NewReader(raw)))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		return []spec.Source{{Name: path, Text: text}}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		child := filepath.Join(path, entry.Name())
		isYAML := slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(filepath.Ext(child)))
		isHidden := strings.HasPrefix(entry.Name(), ".") // a mounted ConfigMap repeats its files in ..data
		if isHidden || !isYAML && !isFolder(child) {
			continue
		}
		found, err := readSources(child)
		if err != nil {
			return nil, err
		}
		sources = append(sources, found...)
	}
	return sources, nil
}

// isFolder follows links, because the entries of a skipped folder would be pruned.
func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// LoadPasswords fills in the passwords. Errors omit the name of the file or variable, which may be a misplaced password.
func LoadPasswords(f *spec.File) error {
	var problems spec.Problems
	for i, u := range f.Users {
		var key, password string
		var err error
		switch {
		case u.PasswordEnv != "":
			key = "passwordEnv"
			password, err = user.ReadPassword(strings.NewReader(os.Getenv(u.PasswordEnv)))
		case u.PasswordFile != "":
			key = "passwordFile"
			password, err = readPasswordFile(u)
		}
		if unreadable, ok := errors.AsType[*os.PathError](err); ok {
			err = fmt.Errorf("%w: give the path of a file, absolute or relative to this file", unreadable.Err)
		} else if errors.Is(err, user.ErrEmptyPassword) {
			err = errors.New("it is empty or not set: store the password in it")
		}
		if err != nil {
			problems.Add(u.At.Of(key), "%s of %s: %v", key, u.Name, err)
		}
		f.Users[i].Password = configs.Secret(password)
	}
	return problems.Err()
}

func readPasswordFile(u spec.User) (string, error) {
	path := u.PasswordFile
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(u.At.File), path)
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	return user.ReadPassword(file)
}
