package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/textfile"
)

func folderOf(user string) string {
	if user == adminUser {
		return AdminFolder
	}
	return path.Join(ClientsFolder, user)
}

func (p *Plan) existingClients() (names []string) {
	entries, _ := os.ReadDir(p.path(ClientsFolder)) // the first client creates the folder
	for _, e := range entries {
		if info, err := os.Stat(p.path(folderOf(e.Name()))); err == nil && info.IsDir() && checkClientName(e.Name()) == nil {
			names = append(names, e.Name())
		}
	}
	return names
}

// storedPassword returns "" if the user's folder has no password.
func (p *Plan) storedPassword(user string) (string, error) {
	if user == adminUser {
		return p.Cluster.adminPassword, nil
	}
	stored, err := textfile.ReadFile(p.path(path.Join(folderOf(user), PasswordFile)))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(stored)), err
}

func (p *Plan) planClients() error {
	if p.Cluster.Secure {
		p.putIfMissing(path.Join(AdminFolder, TokenFile), p.Cluster.metricsToken+"\n")
	}
	names := slices.Concat(p.request.Clients, p.existingClients())
	slices.Sort(names)
	for _, name := range append([]string{adminUser}, slices.Compact(names)...) {
		// The folder of an application may belong to its own user. Only a new authority would lock that one out.
		isNeeded := p.namesClient(name) || p.request.Rotate == Authority
		if err := p.planClient(name); err != nil && isNeeded {
			return err
		} else if err != nil {
			p.warn("the files of %s are not kept up to date: %v", name, err)
		}
	}
	return nil
}

func (p *Plan) namesClient(name string) bool {
	return name == adminUser || slices.Contains(p.request.Clients, name)
}

// planClient creates no file of an unnamed client again, because the operator may have moved it to a safer place.
func (p *Plan) planClient(name string) error {
	in := func(file string) string { return path.Join(folderOf(name), file) }
	isNamed := p.namesClient(name)
	stored, err := p.storedPassword(name)
	if err != nil {
		return err
	}
	known := cmp.Or(p.passwords[name], stored)
	lacksPassword := p.Cluster.Secure && known == ""
	if isNamed && lacksPassword && (p.exists(in(JavaFile)) || p.exists(in(LibrdkafkaFile))) {
		return fmt.Errorf("%s is missing: add --rotate %s to get a new password", p.path(in(PasswordFile)), ClientPassword)
	}
	l := login{name, cmp.Or(known, rand.Text())}
	if p.Cluster.Secure && isNamed && (p.passwords[name] != "" || !p.exists(in(PasswordFile))) {
		p.putIfDifferent(in(PasswordFile), l.password+"\n")
	}
	if p.Cluster.Secure && (isNamed || p.exists(in(AuthorityFile))) {
		err = p.planTrustStore(folderOf(name))
	}
	secrets := func(actual map[string]string) (file, error) { return p.clientSecrets(name, actual) }
	for _, f := range clientFiles {
		isExternal := f.port == ExternalPort
		hasListener := !isExternal || p.Cluster.Brokers()[0].External != ""
		isRequested := isNamed || (isExternal && len(p.request.External) > 0 && !lacksPassword)
		if (isRequested && hasListener) || p.exists(in(f.name)) {
			before := f.content(p.before, f.port, l, p.authority.trusted)
			after := f.content(p.Cluster, f.port, l, p.authority.trusted)
			if name != adminUser { // an administrator's request may take long, and is not always safe to repeat
				before = append(before, f.timeouts...)
				after = append(after, f.timeouts...)
			}
			err = cmp.Or(err, p.update(in(f.name), before, after, secrets))
		}
	}
	return err
}

var passwordOption = lazyregexp.New(`\bpassword\s*=\s*("(\\.|[^"\\])*"|'[^']*'|[^\s;]+)`)

// clientSecrets returns the lines of a client's file that a rotation determines.
func (p *Plan) clientSecrets(user string, actual map[string]string) (f file, _ error) {
	if password := p.passwords[user]; password != "" {
		replace := func(string) string { return fmt.Sprintf("password=%q", password) }
		f = append(f, set(jaasKey, passwordOption.ReplaceAllStringFunc(actual[jaasKey], replace)))
		if actual[passwordKey] != "" {
			f = append(f, set(passwordKey, password))
		}
	}
	change := p.Cluster.authorityChange
	if change.step == Complete || actual[trustKey] == "" {
		return f, nil
	}
	var present keyStore
	if err := present.addPEM(trustKey, []byte(actual[trustKey])); err != nil {
		return nil, err
	}
	return append(f, set(trustKey, encodeCertificates(change.apply(present.chain)))), nil
}
