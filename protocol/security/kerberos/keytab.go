package kerberos

import (
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// aesTypes are the encryption types that gregor accepts. RFC 8429 deprecates the older ones, RC4 and Triple DES.
var aesTypes = []int32{
	etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96,
	etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
}

// readKeys returns the AES keys that a keytab has for a principal. It returns an error if there are none.
func readKeys(path string, owner name) (*keytab.Keytab, error) {
	raw, err := configs.ReadRegularFile(path, maxFileBytes)
	if err != nil {
		return nil, err
	}
	all, own := keytab.New(), keytab.New()
	if withoutPanic(func() error { return all.Unmarshal(raw) }) != nil { // the library's error contains the whole file
		return nil, fmt.Errorf("%s is damaged or is not a keytab: check it with klist -k", path)
	}
	for _, e := range all.Entries {
		if owner.equalFold(name{e.Principal.Components, e.Principal.Realm}) && slices.Contains(aesTypes, e.Key.KeyType) {
			e.Principal.Components, e.Principal.Realm = owner.components, owner.realm // the library compares them exactly
			own.Entries = append(own.Entries, e)
		}
	}
	if len(own.Entries) == 0 {
		return nil, fmt.Errorf("%s has no AES key of %s: klist -ke lists its keys, and ktadd of kadmin adds some", path, owner)
	}
	return own, nil
}

// maxFileBytes limits keytabs and ticket caches. A client that may change the configuration can name any file.
const maxFileBytes = 16 << 20

// newestKeys returns the keys with the highest version. The KDC knows only these.
func newestKeys(all *keytab.Keytab) *keytab.Keytab {
	newest, version := keytab.New(), uint32(0)
	for _, e := range all.Entries {
		version = max(version, e.KVNO)
	}
	for _, e := range all.Entries {
		if e.KVNO == version {
			newest.Entries = append(newest.Entries, e)
		}
	}
	return newest
}

// preferredTypes returns the encryption types that a client offers to the KDC. Those of its keys are first, because the
// KDC encrypts its reply with the first that it can. The session key may need one of the others.
func preferredTypes(keys *keytab.Keytab) []int32 {
	var own, others []int32
	for _, e := range keys.Entries {
		own = append(own, e.Key.KeyType)
	}
	for _, kind := range aesTypes {
		if !slices.Contains(own, kind) {
			others = append(others, kind)
		}
	}
	return append(own, others...)
}

// keytabFile has the keys of a principal, and reads them again when the file has changed.
type keytabFile struct {
	path  string
	owner name

	mu   sync.Mutex
	keys *keytab.Keytab
	read os.FileInfo // of the file from which the keys are
}

func (f *keytabFile) load() error {
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	if f.read != nil && os.SameFile(info, f.read) && info.ModTime().Equal(f.read.ModTime()) && info.Size() == f.read.Size() {
		return nil
	}
	keys, err := readKeys(f.path, f.owner)
	if err == nil {
		f.keys, f.read = keys, info
	}
	return err
}

// current returns the keys. While the file cannot be used, the keys that were read last remain in use.
func (f *keytabFile) current() *keytab.Keytab {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.load()
	return f.keys
}
