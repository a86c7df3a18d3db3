package kerberos

import (
	"os"
	"slices"
	"testing"
	"time"
)

// mitCaches returns two caches that the kinit of MIT Kerberos has written for alice, with versions 3 and 4.
func mitCaches(t testing.TB) (all [][]byte) {
	for _, path := range []string{"testdata/version3.ccache", "testdata/version4.ccache"} {
		raw, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, raw)
	}
	return all
}

func TestTicketCachesOfMIT(t *testing.T) {
	for _, raw := range mitCaches(t) {
		owner, granting, err := parseTicketCache(raw, time.Time{})
		if err != nil || owner.String() != "alice@EXAMPLE.TEST" || granting == nil || checkKey(granting.key) != nil || granting.encrypted.Realm != owner.realm {
			t.Fatalf("version %d: %v, %v", raw[1], owner, err)
		}
		if _, expired, err := parseTicketCache(raw, granting.end); expired != nil || err != nil {
			t.Errorf("version %d: an expired ticket is used, or the end of the file is an error: %v", raw[1], err)
		}
	}
}

// Each field of a cache gets a large value once, and the cache ends at each byte once.
func TestDamagedTicketCaches(t *testing.T) {
	for _, raw := range mitCaches(t) {
		for at := range len(raw) - 4 {
			damaged := slices.Concat(raw[:at], []byte{0x7f, 0xff, 0xff, 0xff}, raw[at+4:])
			_, _, _ = parseTicketCache(damaged, time.Time{})
			if _, granting, _ := parseTicketCache(raw[:at], time.Time{}); granting != nil {
				t.Fatalf("version %d: a ticket in the first %d bytes", raw[1], at)
			}
		}
	}
}

func FuzzTicketCache(f *testing.F) {
	for _, raw := range mitCaches(f) {
		f.Add(raw)
	}
	f.Fuzz(func(_ *testing.T, raw []byte) { _, _, _ = parseTicketCache(raw, time.Time{}) })
}
