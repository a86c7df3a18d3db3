package extensions

// LetterTag marks the Produce requests with which a broker writes dead letters, because the quotas of clients do not
// apply to them. In ReadShareGroupStateSummary, it tells the leader of the partitions that they have dead letters.
const LetterTag Flag = 1_000_003

// These fields are read with conn.TagValue.
const (
	// ShareStatsTag in DescribeShareGroupOffsets asks for []sharegroup.Stats as JSON, for the groups in the request and the
	// partitions that the broker leads. With the value sharegroup.AlsoCounters, it also asks for those that are not loaded. In a
	// group of that request, it asks the coordinator for a sharestate.Outlook as JSON in each partition of the response.
	ShareStatsTag = 1_000_002
	// ClaimsTag of ReadShareGroupStateSummary has a claims.Request, and a claims.Reply in the response. The request then
	// has no topics.
	ClaimsTag = 1_000_004
	// TurnTag of ReadShareGroupStateSummary has a sharegroup.Pause as JSON, and the request has no topics. The response has
	// the empty field if the member is not free. The same JSON also carries the reports of sharegroup.Progress.
	TurnTag = 1_000_007
	// JobsTag in DescribeShareGroupOffsets has a sharegroup.JobQuery as JSON, and in AlterShareGroupOffsets a
	// sharegroup.JobChange. Both requests then have no topics, and their responses have a sharegroup.JobList.
	JobsTag = 1_000_008
	// CheckpointTag of a partition in WriteShareGroupState, and unasked in the response to ReadShareGroupState, has a
	// sharestate.Checkpoint. Only groups with scheduled jobs have one. Only a ReadShareGroupState with the empty field
	// gets its long form.
	CheckpointTag = 1_000_009
	// BacklogTag of ListOffsets has []backlog.Query as JSON, and the result of backlog.Counter.Count in the response.
	BacklogTag = 1_000_020
)
