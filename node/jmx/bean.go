package jmx

import (
	"math"
	"strconv"
	"strings"
)

// Bean is the object name of an MBean. The order of its keys matters to the patterns of rules.
type Bean struct {
	Domain string
	Keys   []Key
}

// Key is one key of an object name, such as type=ReplicaManager.
type Key struct{ Name, Value string }

// Value is the value of an attribute: a text, or else a number.
type Value struct {
	Text   string
	Number float64
	// IsDouble is true if Java prints a whole number of this attribute as 5.0, and not as 5.
	IsDouble bool
}

// appendTo appends the text that precedes the attribute's name in the input of a pattern.
func (b Bean) appendTo(text []byte) []byte {
	text = append(append(text, b.Domain...), '<')
	for i, k := range b.Keys {
		if i > 0 {
			text = append(text, ", "...)
		}
		text = append(append(append(text, k.Name...), '='), k.Value...)
	}
	return append(text, "><>"...)
}

// key returns the value of a key, or "null" as Java prints a missing one.
func (b Bean) key(name string) string {
	for _, k := range b.Keys {
		if k.Name == name {
			return k.Value
		}
	}
	return "null"
}

// String returns the value as Java prints it.
func (v Value) String() string {
	size := math.Abs(v.Number)
	switch {
	case v.Text != "":
		return v.Text
	case math.IsNaN(size):
		return "NaN"
	case !v.IsDouble && size == math.Trunc(size):
		return strconv.FormatFloat(v.Number, 'f', 0, 64)
	case size == 0 || size >= 1e-3 && size < 1e7:
		return withFraction(strconv.FormatFloat(v.Number, 'f', -1, 64))
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(v.Number, 'e', -1, 64), "e")
	power, _ := strconv.Atoi(exponent)
	return withFraction(digits) + "E" + strconv.Itoa(power)
}

func withFraction(digits string) string {
	if strings.Contains(digits, ".") {
		return digits
	}
	return digits + ".0"
}
