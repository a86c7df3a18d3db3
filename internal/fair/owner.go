// Package fair shares memory between applications, so that a careless one cannot take all of it.
//
// All limits of memory follow one rule. The common part is open to everybody, and costs no accounting. When it is used up, a
// [Reserve] gives each [Owner] a small share. The application that has used up the common part soon has its share too, and
// then waits or is refused. Other applications need less than a share, and go on.
//
//   - A [Budget] is for memory that its holder gives back, such as that of a request.
//   - A [Table] is for state that outlives its client, such as groups.
//
// [Turns] shares work that ends by itself, such as decompression.
package fair

import (
	"fmt"
	"net/netip"
	"strings"
	"unicode"
)

// Owner identifies an application on one machine. An empty field is unknown, or stands for several values.
type Owner struct {
	User    string     `json:"user,omitempty"`     // empty without a login
	Client  string     `json:"clientId,omitempty"` // the Family of the client id
	Address netip.Addr `json:"address,omitzero"`
}

// Application returns the owner without its address.
func (o Owner) Application() Owner { return Owner{User: o.User, Client: o.Client} }

// machine returns the owner without its client id.
func (o Owner) machine() Owner { return Owner{User: o.User, Address: o.Address} }

func (o Owner) String() string {
	var parts []string
	if o.User != "" {
		parts = append(parts, "user "+o.User)
	}
	if o.Client != "" {
		parts = append(parts, "client id "+o.Client)
	}
	if o.Address.IsValid() {
		parts = append(parts, "address "+o.Address.String())
	}
	return strings.Join(parts, ", ")
}

// Family replaces the counters and random parts of a name by *, so that the names which one application invents are
// equal: producer-17 becomes producer-*. It ignores what follows the first 100 characters.
func Family(name string) string {
	isInWord := func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
	var family strings.Builder
	afterStar := false
	for rest := fmt.Sprintf("%.100s", name); rest != ""; {
		fromWord := strings.TrimLeftFunc(rest, func(r rune) bool { return !isInWord(r) })
		separator := strings.TrimSuffix(rest, fromWord)
		rest = strings.TrimLeftFunc(fromWord, isInWord)
		word := strings.TrimSuffix(fromWord, rest)
		varies := strings.ContainsFunc(word, unicode.IsDigit) || (afterStar || len(word) >= 8) && isHex(word)
		switch {
		case !varies:
			family.WriteString(separator + word)
		case !afterStar:
			family.WriteString(separator + stem(word) + "*")
		}
		afterStar = varies
	}
	return family.String()
}

// stem returns the letters of a word such as worker12, and "" for a word that looks random.
func stem(word string) string {
	letters := strings.TrimRightFunc(word, unicode.IsDigit)
	if isHex(letters) || strings.ContainsFunc(letters, unicode.IsDigit) {
		return ""
	}
	return letters
}

func isHex(word string) bool { return strings.Trim(word, "0123456789abcdefABCDEF") == "" }
