package tlsconfig

import (
	"math/bits"
	"slices"

	"github.com/gregorbroker/gregor/internal/bytereader"
)

// This file converts the encoding BER, which BouncyCastle and NSS use for PKCS12 stores, for encoding/asn1.

const (
	// maxBERDepth limits the nesting of values, which is below 10 in real stores. The conversion moves each
	// byte at most twice per level, so the limit also bounds its time.
	maxBERDepth = 24

	tagOctetString  = 0x04
	tagSequence     = 0x30
	flagConstructed = 0x20 // in a tag: the content is a list of values
	indefinite      = -1   // a length: the content ends with two zero bytes
)

// parseBER is like parseDER for the encoding BER.
func parseBER(ber []byte, out any) bool {
	der, _, ok := appendDER(nil, ber, 0, false)
	return ok && parseDER(der, out)
}

// appendDER appends the first value in ber to out, and returns the bytes after this value. It writes each length
// in its shortest form, and joins the pieces of a constructed octet string. If isPiece is true, the value must be
// an octet string, and only its content is appended.
func appendDER(out, ber []byte, depth int, isPiece bool) (der, rest []byte, ok bool) {
	tag, length, rest, ok := readBERHeader(ber)
	isString := tag&^flagConstructed == tagOctetString
	if !ok || depth > maxBERDepth || isPiece && !isString {
		return nil, nil, false
	}
	start := len(out)
	switch {
	case tag&flagConstructed == 0:
		out, rest = append(out, rest[:length]...), rest[length:]
	case length == indefinite:
		for ok && (len(rest) < 2 || rest[0] != 0 || rest[1] != 0) {
			out, rest, ok = appendDER(out, rest, depth+1, isString)
		}
		rest = rest[min(2, len(rest)):]
	default:
		for content := rest[:length]; ok && len(content) > 0; {
			out, content, ok = appendDER(out, content, depth+1, isString)
		}
		rest = rest[length:]
	}
	if !ok || isPiece {
		return out, rest, ok
	}
	if isString {
		tag = tagOctetString
	}
	return slices.Insert(out, start, derHeader(tag, len(out)-start)...), rest, true
}

// readBERHeader reads the tag and the length of a value. The length is either indefinite or at most len(rest).
func readBERHeader(ber []byte) (tag byte, length int, rest []byte, ok bool) {
	const longTag, longLength = 0x1f, 0x80
	if len(ber) < 2 || ber[0]&longTag == longTag { // Java does not read tags of several bytes either
		return 0, 0, nil, false
	}
	r := bytereader.New(ber[2:])
	tag, n := ber[0], uint64(ber[1])
	switch {
	case n == longLength:
		return tag, indefinite, r.Rest(), tag&flagConstructed != 0
	case n > longLength+4:
		return 0, 0, nil, false
	case n > longLength:
		n = r.Number(n - longLength)
	}
	return tag, int(n), r.Rest(), !r.Failed() && n <= uint64(len(r.Rest()))
}

func derHeader(tag byte, length int) []byte {
	if length < 0x80 {
		return []byte{tag, byte(length)}
	}
	size := (bits.Len(uint(length)) + 7) / 8
	header := []byte{tag, 0x80 | byte(size)}
	for i := size - 1; i >= 0; i-- {
		header = append(header, byte(length>>(8*i)))
	}
	return header
}
