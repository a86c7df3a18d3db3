package jsontree

import (
	"cmp"
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// Decimal is an exact number: Digits × 10^-Scale.
type Decimal struct {
	Negative bool
	Digits   string // without leading zeros, so empty for zero
	Scale    int
}

// ParseDecimal returns the value of a valid JSON number.
func ParseDecimal(literal string) (d Decimal) {
	if e := strings.IndexAny(literal, "eE"); e >= 0 {
		exponent, _ := strconv.Atoi(literal[e+1:])
		literal, d.Scale = literal[:e], -exponent
	}
	whole, fraction, _ := strings.Cut(literal, ".")
	d.Digits, d.Scale = strings.TrimLeft(whole+fraction, "-0"), d.Scale+len(fraction)
	d.Negative = whole[0] == '-' && d.Digits != ""
	return d
}

// DecimalFromBytes returns the number whose unscaled value is in big-endian two's complement, as Avro and Protobuf store it.
// It reports false for a number that Parse could not read again.
func DecimalFromBytes(unscaled []byte, scale int) (Decimal, bool) {
	const limit = 256
	if len(unscaled) > limit || scale > limit || scale < -limit {
		return Decimal{}, false
	}
	n := new(big.Int).SetBytes(unscaled)
	if len(unscaled) > 0 && unscaled[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(unscaled))))
	}
	return Decimal{n.Sign() < 0, strings.TrimLeft(n.String(), "-0"), scale}, true
}

// Bytes returns the unscaled value for DecimalFromBytes.
func (d Decimal) Bytes() []byte {
	n, _ := new(big.Int).SetString("0"+d.Digits, 10)
	if d.Negative {
		n.Sub(n, big.NewInt(1))
	}
	unscaled := n.FillBytes(make([]byte, n.BitLen()/8+1))
	for i := 0; d.Negative && i < len(unscaled); i++ {
		unscaled[i] ^= 0xff
	}
	return unscaled
}

// Reduced returns d without trailing zeros. Equal numbers have the same result.
func (d Decimal) Reduced() Decimal {
	digits := strings.TrimRight(d.Digits, "0")
	if digits == "" {
		return Decimal{}
	}
	return Decimal{d.Negative, digits, d.Scale - len(d.Digits) + len(digits)}
}

// Exponent returns the power of ten of the first digit.
func (d Decimal) Exponent() int { return max(len(d.Digits), 1) - 1 - d.Scale }

func (d Decimal) sign() int {
	if d.Negative {
		return -1
	}
	return min(len(d.Digits), 1)
}

// Compare returns -1, 0 or 1 if d is less than, equal to or greater than other.
func (d Decimal) Compare(other Decimal) int {
	magnitude := cmp.Or(cmp.Compare(d.Exponent(), other.Exponent()), strings.Compare(d.Reduced().Digits, other.Reduced().Digits))
	return cmp.Or(cmp.Compare(d.sign(), other.sign()), d.sign()*magnitude)
}

// String returns d as Java's BigDecimal prints it, which is a JSON number.
func (d Decimal) String() string {
	sign, digits := "", cmp.Or(d.Digits, "0")
	if d.Negative {
		sign = "-"
	}
	if d.Scale < 0 || d.Exponent() < -6 {
		return fmt.Sprintf("%s%sE%+d", sign, strings.TrimSuffix(digits[:1]+"."+digits[1:], "."), d.Exponent())
	}
	digits = strings.Repeat("0", max(0, -d.Exponent())) + digits
	point := len(digits) - d.Scale
	return sign + strings.TrimSuffix(digits[:point]+"."+digits[point:], ".")
}
