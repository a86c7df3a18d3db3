package share

// Redriven is the result of gregor share redrive. Its JSON names must not change, because scripts use them.
type Redriven struct {
	Group           string `json:"group"`
	DeadLetterTopic string `json:"deadLetterTopic"`
	DryRun          bool   `json:"dryRun"`
	Complete        bool   `json:"complete"` // false if the run has ended early
	LetterCounts
	Partitions []RedrivenPartition `json:"partitions"`
	LeftOut    LeftOut             `json:"leftOut"`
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
}

func (c *LetterCounts) add(d LetterCounts) {
	c.Sent, c.SentBefore = c.Sent+d.Sent, c.SentBefore+d.SentBefore
	c.Duplicates, c.Unsendable = c.Duplicates+d.Duplicates, c.Unsendable+d.Unsendable
}
