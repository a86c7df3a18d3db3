package tlsconfig

import (
	"bytes"
	"encoding/asn1"
	"math/big"
	"slices"
	"time"
)

// revokedEntries are the serial numbers in a list. An entry needs 9 bytes besides its number, and no pointer.
type revokedEntries struct {
	serials []byte
	sorted  []span // the parts of serials, in the order of their bytes
	// scheduled has the few entries whose date is after the list was issued. As in Java, they apply from that date.
	scheduled map[string]time.Time
}

type span struct{ from, to uint32 }

func (e *revokedEntries) at(s span) []byte { return e.serials[s.from:s.to] }

// parseEntries ignores the extensions of entries, because in Java none of them makes a certificate valid.
func parseEntries(entries []byte, issued time.Time) (e revokedEntries, err error) {
	e.scheduled = map[string]time.Time{}
	var entry struct {
		Number *big.Int
		Date   time.Time
	}
	for len(entries) > 0 {
		if entries, err = asn1.Unmarshal(entries, &entry); err != nil {
			return e, errInvalidList
		}
		serial := serialBytes(entry.Number)
		if entry.Date.After(issued) {
			e.scheduled[string(serial)] = entry.Date
			continue
		}
		from := len(e.serials)
		e.serials = append(e.serials, serial...)
		e.sorted = append(e.sorted, span{uint32(from), uint32(len(e.serials))})
	}
	slices.SortFunc(e.sorted, func(a, b span) int { return bytes.Compare(e.at(a), e.at(b)) })
	return e, nil
}

// serialBytes includes the sign, because some CAs issue negative numbers.
func serialBytes(number *big.Int) []byte { return append(number.Bytes(), byte(number.Sign())) }

func (e *revokedEntries) revokes(number *big.Int, now time.Time) bool {
	serial := serialBytes(number)
	_, isListed := slices.BinarySearchFunc(e.sorted, serial, func(s span, serial []byte) int {
		return bytes.Compare(e.at(s), serial)
	})
	date, isScheduled := e.scheduled[string(serial)]
	return isListed || isScheduled && !now.Before(date)
}
