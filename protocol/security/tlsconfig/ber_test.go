package tlsconfig

import (
	"bytes"
	"encoding/asn1"
	"encoding/hex"
	"strings"
	"testing"
)

// berCases maps values in BER to the same values in DER, or to "" if they are invalid.
var berCases = map[string]string{
	"3080 020101 0000":                                "3003 020101",
	"3084 00000004 028101 01":                         "3003 020101",
	"2480 0401aa 2403 0401bb 0400 0000":               "0402 aabb",
	"3080 a080 2480 04020000 0000 0000 0000":          "3006 a004 04020000",
	"3080 047f" + strings.Repeat("aa", 0x7f) + "0000": "308181 047f" + strings.Repeat("aa", 0x7f),

	"3080 020101":      "", // no end
	"0480 aa 0000":     "", // only a constructed value may have an indefinite length
	"2480 020101 0000": "", // a piece of an octet string is a number
	"3003 0402aa bb":   "", // a value is longer than the value around it
	"0484 ffffffff":    "",
	"0482 00":          "",
	strings.Repeat("3080", maxBERDepth+2) + strings.Repeat("0000", maxBERDepth+2): "",
}

func fromHex(t testing.TB, text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestBERToDER(t *testing.T) {
	for ber, want := range berCases {
		der, rest, ok := appendDER(nil, fromHex(t, ber), 0, false)
		if ok != (want != "") || !bytes.Equal(der, fromHex(t, want)) || ok && len(rest) > 0 {
			t.Errorf("%s: got %x, %x, %v; want %s", ber, der, rest, ok, want)
		}
	}
}

// The result of the conversion is one value that encoding/asn1 accepts. It is at most twice as long as the
// input, and a second conversion does not change it.
func FuzzBER(f *testing.F) {
	for ber := range berCases {
		f.Add(fromHex(f, ber))
	}
	f.Fuzz(func(t *testing.T, ber []byte) {
		var e encryptedData
		e.Info.Data = asn1.RawValue{IsCompound: true, Bytes: ber}
		e.ciphertext()

		der, _, ok := appendDER(nil, ber, 0, false)
		if !ok {
			return
		}
		rest, err := asn1.Unmarshal(der, new(asn1.RawValue))
		again, _, _ := appendDER(nil, der, 0, false)
		if err != nil || len(rest) > 0 || len(der) > 2*len(ber) || !bytes.Equal(der, again) {
			t.Errorf("%x, then %x: %v", der, again, err)
		}
	})
}
