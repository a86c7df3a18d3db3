package consequence

import (
	"errors"
	"testing"
)

func TestOnlyAWorseConsequenceOutdatesAPreview(t *testing.T) {
	deleted := Consequence{Kind: Deletes, Subject: "orders", Of: "records", Count: 100, Basis: "id", Grows: true}
	kept := deleted
	kept.UndoMs = 1000
	for _, c := range []struct {
		name       string
		shown      Consequence
		change     func(*Consequence)
		isOutdated bool
	}{
		{"fewer records", deleted, func(c *Consequence) { c.Count = 1 }, false},
		{"a tenth more", deleted, func(c *Consequence) { c.Count = 110 }, false},
		{"over a tenth more", deleted, func(c *Consequence) { c.Count = 111 }, true},
		{"an unknown count", deleted, func(c *Consequence) { c.Count = Unknown }, true},
		{"another basis", deleted, func(c *Consequence) { c.Basis = "other id" }, true},
		{"another subject", deleted, func(c *Consequence) { c.Subject = "invoices" }, true},
		{"final", deleted, func(c *Consequence) { c.IsFinal = true }, true},
		{"a new note", deleted, func(c *Consequence) { c.Kind = Note }, false},
		{"more records that can be undeleted", kept, func(c *Consequence) { c.Count = 1000 }, false},
		{"less time to undo", kept, func(c *Consequence) { c.UndoMs = 999 }, true},
	} {
		now := c.shown
		c.change(&now)
		err := List{now}.CheckAgainst(List{c.shown})
		if errors.Is(err, ErrOutdated) != c.isOutdated {
			t.Errorf("%s: got %v, want outdated = %v", c.name, err, c.isOutdated)
		}
	}
}
