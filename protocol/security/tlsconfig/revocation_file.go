package tlsconfig

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"runtime"
	"sync"
	"weak"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// maxListsSize is the maximum size of the file with revocation lists, in bytes. It allows about a million entries.
const maxListsSize = 64 << 20

var (
	// parsedFiles maps the hash of a file to a weak pointer to its revocations, so that all listeners share one copy.
	parsedFiles sync.Map
	fileSeed    = maphash.MakeSeed()
)

// readRevocations returns the lists that a listener's configuration names. While a listener uses them, equal files
// give the same pointer.
func readRevocations(v *configs.Values) (*revocations, error) {
	key := prop.GregorSSLCRLLocation
	path := v.String(key)
	if path == "" {
		return nil, nil
	}
	if r := findParsed(path); r != nil {
		return r, nil
	}
	content, err := configs.ReadRegularFile(path, maxListsSize)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	r, err := parseRevocations(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %s: %w: write complete lists, all in PEM or all in DER", key, path, err)
	}
	hash, pointer := maphash.Bytes(fileSeed, content), weak.Make(r)
	parsedFiles.Store(hash, pointer)
	runtime.AddCleanup(r, func(hash uint64) { parsedFiles.CompareAndDelete(hash, pointer) }, hash)
	return r, nil
}

// findParsed returns nil if the file is new or unreadable. It runs every few seconds, so it does not load the file.
func findParsed(path string) *revocations {
	f, err := configs.OpenRegularFile(path, maxListsSize)
	if err != nil {
		return nil
	}
	defer f.Close()
	var hash maphash.Hash
	hash.SetSeed(fileSeed)
	if _, err := io.Copy(&hash, f); err != nil {
		return nil
	}
	if pointer, ok := parsedFiles.Load(hash.Sum64()); ok {
		return pointer.(weak.Pointer[revocations]).Value()
	}
	return nil
}

func parseRevocations(content []byte) (*revocations, error) {
	encoded, err := splitLists(content)
	if err != nil {
		return nil, err
	}
	r := &revocations{}
	for i, der := range encoded {
		list, err := parseRevocationList(der)
		if err != nil {
			return nil, fmt.Errorf("list %d of %d: %w", i+1, len(encoded), err)
		}
		r.lists = append(r.lists, list)
	}
	return r, nil
}

var errIncompleteList = errors.New("a list is incomplete")

// splitLists returns the lists of a file in DER. It skips no part of a list, because that part may revoke certificates.
func splitLists(content []byte) (encoded [][]byte, err error) {
	text := content
	if textfile.IsUTF16(content) {
		text, err = io.ReadAll(textfile.NewReader(bytes.NewReader(content)))
	}
	switch {
	case err != nil:
	case bytes.IndexByte(text, asn1.TagOID) >= 0: // each list in DER has this byte, and no text does
		encoded, err = splitDER(content)
	default:
		encoded, err = splitPEM(text)
	}
	if err == nil && len(encoded) == 0 {
		err = errors.New("the file has no revocation list")
	}
	return encoded, err
}

const pemBegin = "-----BEGIN"

// splitPEM accepts what cat makes of several files: byte order marks, missing line ends, and the CAs' certificates.
// The regular expression of pemBlocks would take seconds for a large list.
func splitPEM(text []byte) (encoded [][]byte, err error) {
	text = bytes.ReplaceAll(text, []byte("\ufeff"), nil)
	text = bytes.ReplaceAll(text, []byte(pemBegin), []byte("\n"+pemBegin))
	blocks := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if blocks++; block.Type != "CERTIFICATE" {
			encoded = append(encoded, block.Bytes)
		}
	}
	lastLine := text[bytes.LastIndexByte(text, '\n')+1:]
	endsInHeader := len(lastLine) > 0 && bytes.HasPrefix([]byte(pemBegin), lastLine)
	// pem.Decode skips invalid blocks.
	hasInvalid := blocks != bytes.Count(text, []byte(pemBegin)) || blocks != bytes.Count(text, []byte("-----END"))
	if endsInHeader || hasInvalid {
		return nil, errIncompleteList
	}
	return encoded, nil
}

func splitDER(rest []byte) (encoded [][]byte, err error) {
	for len(bytes.TrimSpace(rest)) > 0 {
		var list asn1.RawValue
		if rest, err = asn1.Unmarshal(rest, &list); err != nil || list.Tag != asn1.TagSequence {
			return nil, errIncompleteList
		}
		encoded = append(encoded, list.FullBytes)
	}
	return encoded, nil
}
