package extensions

// UsageRequest asks a broker what its clients have done recently.
type UsageRequest struct {
	// Periods is the largest number of periods in the answer.
	Periods int `json:"periods"`
	// Topics asks for rows with topics. They count only BytesIn, BytesOut and Requests.
	Topics bool `json:"topics,omitempty"`
	// WithoutNodes leaves out the clients that nodes run for themselves.
	WithoutNodes bool `json:"withoutNodes,omitempty"`
}

// UsagePeriod is the usage of one broker during some seconds.
type UsagePeriod struct {
	Ms   int64      `json:"ms"`
	Rows []UsageRow `json:"rows,omitempty"`
}

// UsageKey identifies a row. A name with a * stands for several names.
type UsageKey struct {
	// User has no prefix User:, as in quotas. It is empty before a login, and the claimed name after a failed login.
	User     string `json:"user,omitempty"`
	ClientID string `json:"clientId,omitempty"`
	Address  string `json:"address,omitempty"`
	Topic    string `json:"topic,omitempty"`
}

// UsageRow is the usage of the connections with one key.
type UsageRow struct {
	UsageKey
	// Software is the name and version of the client library, and Group the group that was joined or committed to.
	// Each is * if the connections differ.
	Software string      `json:"software,omitempty"`
	Group    string      `json:"group,omitempty"`
	Counts   UsageCounts `json:"counts"`
	// Refusal is one of the requests that Refusals counts.
	Refusal Refusal `json:"refusal,omitzero"`
}

// Refusal is a kind of request with an error code that the client, or a setting, has caused.
type Refusal struct {
	Key  int16 `json:"key"`
	Code int16 `json:"code"`
	// Topic or Group is the name that is unknown or denied.
	Topic string `json:"topic,omitempty"`
	Group string `json:"group,omitempty"`
}

// UsageCounts is indexed by UsageCounter. A reader ignores the counters that a later release has appended.
type UsageCounts [usageCounters]int64

// UsageCounter is something that a broker counts for each client.
type UsageCounter int

// The positions in UsageCounts never change.
const (
	BytesIn  UsageCounter = iota // of requests; for a topic, of records
	BytesOut                     // of responses; for a topic, of records
	Requests                     // for a topic, once for each partition with records
	FailedRequests
	HandlerNanos // the time that request_percentage limits
	ThrottleNanos
	OpenConnections // only in the running period
	NewConnections
	RefusedConnections // by the quota of an address
	FailedLogins
	NewProducers
	ProduceRequests
	MetadataRequests
	Commits
	SmallCommits // commits that advance by at most one record
	NewMembers
	Writes     // requests whose answer waits for replicas, and for nothing that the client has chosen to wait for
	WriteNanos // from the arrival of each of these requests until its answer was sent
	Refusals
	BytesWithoutRack // of records, for Fetch requests of consumers that name no rack
	usageCounters
)
