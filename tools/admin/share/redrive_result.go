package share

import (
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// Redriven is the result of gregor share redrive. Its JSON names must not change, because scripts use them.
type Redriven struct {
	Group           string `json:"group"`
	DeadLetterTopic string `json:"deadLetterTopic"`
	DryRun          bool   `json:"dryRun"`
	Complete        bool   `json:"complete"` // false if the run has ended early
	LetterCounts
	Partitions   []RedrivenPartition `json:"partitions"`
	LeftOut      LeftOut             `json:"leftOut"`
	Consequences consequence.List    `json:"consequences,omitempty"` // of the copies; only in a dry run
}

// Amount describes Sent, such as "3 letters".
func (r *Redriven) Amount() string {
	letters := human.Count(int(r.Sent-r.WithoutLetter), "letter", "letters")
	dropped := human.Count(int(r.WithoutLetter), "dropped job", "dropped jobs")
	switch {
	case r.DeadLetterTopic == "" || r.WithoutLetter == r.Sent && r.Sent > 0:
		return dropped
	case r.WithoutLetter > 0:
		return letters + " and " + dropped
	}
	return letters
}

// LeftOut counts the letters that were not sent because --cause was not given.
type LeftOut struct {
	Skipped int64 `json:"skipped"` // by an operator
	BadTime int64 `json:"badTime"` // the group would give them up again
}

// RedrivenPartition counts the letters from one partition.
type RedrivenPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	LetterCounts
}

// LetterCounts counts the letters that the filters select.
type LetterCounts struct {
	Sent       int64 `json:"sent"` // in a dry run: would be sent
	SentBefore int64 `json:"sentBefore"`
	Duplicates int64 `json:"duplicates"` // second letters of a record
	Unsendable int64 `json:"unsendable"`
	// These three are parts of Sent.
	WithoutLetter int64 `json:"withoutLetter"` // jobs that the group had dropped
	Copies        int64 `json:"copies"`        // appended to the topic, because the original record is gone
	// Foreign counts those of the copies whose job was in another topic, which no longer exists.
	Foreign int64 `json:"foreign"`
}

func (c *LetterCounts) add(d LetterCounts) {
	c.Sent, c.SentBefore = c.Sent+d.Sent, c.SentBefore+d.SentBefore
	c.Duplicates, c.Unsendable = c.Duplicates+d.Duplicates, c.Unsendable+d.Unsendable
	c.WithoutLetter, c.Copies, c.Foreign = c.WithoutLetter+d.WithoutLetter, c.Copies+d.Copies, c.Foreign+d.Foreign
}
