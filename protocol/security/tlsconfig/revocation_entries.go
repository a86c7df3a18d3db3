package tlsconfig

import (
	"bytes"
	"encoding/asn1"
	"math/big"
	"slices"
	"time"

	"golang.org/x/crypto/cryptobyte"
	der "golang.org/x/crypto/cryptobyte/asn1"
)

// revokedEntries are the serial numbers in a list, in DER. An entry needs 8 bytes besides its number, and no pointer.
type revokedEntries struct {
	serials []byte
	sorted  []span // the parts of serials, in the order of their bytes
	// scheduled has the few entries whose date is after the list was issued. As in Java, they apply from that date.
	scheduled map[string]time.Time
}

type span struct{ from, to uint32 }

func (e *revokedEntries) at(s span) []byte { return e.serials[s.from:s.to] }

// parseEntries ignores the extensions of entries, because in Java none of them makes a certificate valid.
func parseEntries(entries cryptobyte.String, issued time.Time) (revokedEntries, error) {
	e := revokedEntries{scheduled: map[string]time.Time{}}
	var number big.Int
	for !entries.Empty() {
		var entry, serial cryptobyte.String
		var date time.Time
		if !entries.ReadASN1(&entry, der.SEQUENCE) || !entry.ReadASN1Element(&serial, der.INTEGER) {
			return e, errInvalidList
		}
		read := serial
		isShortest := read.ReadASN1Integer(&number) // another encoding would match no certificate
		if !isShortest || !readTime(&entry, &date) {
			return e, errInvalidList
		}
		if date.After(issued) {
			e.scheduled[string(serial)] = date
			continue
		}
		from := len(e.serials)
		e.serials = append(e.serials, serial...)
		e.sorted = append(e.sorted, span{uint32(from), uint32(len(e.serials))})
	}
	slices.SortFunc(e.sorted, func(a, b span) int { return bytes.Compare(e.at(a), e.at(b)) })
	return e, nil
}

func readTime(from *cryptobyte.String, t *time.Time) bool {
	if from.PeekASN1Tag(der.UTCTime) {
		return from.ReadASN1UTCTime(t)
	}
	return from.ReadASN1GeneralizedTime(t)
}

func (e *revokedEntries) revokes(number *big.Int, now time.Time) bool {
	serial, _ := asn1.Marshal(number) // it fails only for nil
	_, isListed := slices.BinarySearchFunc(e.sorted, serial, func(s span, serial []byte) int {
		return bytes.Compare(e.at(s), serial)
	})
	date, isScheduled := e.scheduled[string(serial)]
	return isListed || isScheduled && !now.Before(date)
}
