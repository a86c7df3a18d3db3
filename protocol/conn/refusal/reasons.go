// Package refusal keeps the record of the clients that a node has refused or disconnected. One call of [Table.Add]
// feeds the metric, limits the log lines, and informs gregor doctor. An accepted request never reaches this package.
//
// To add a reason, declare it in this file, give the connection an error of [Reason.Wrap], and add a row to
// docs/reference/doctor.md.
package refusal

import (
	"time"
)

// Reason is a kind of refusal.
type Reason struct {
	Name    string // the label of the metric, which must not change
	Message string // of the log line
	Level   Level
	notice  notice
	// problem and fix are the words of doctor. The problem follows the addresses of the clients.
	problem, fix string
}

// Level says when a log line is a warning.
type Level int

// The levels.
const (
	Info         Level = iota
	WarnForNodes       // on a listener for nodes, where the refusal probably means that the cluster is configured wrongly
	Warn
)

// notice says when doctor names a reason.
type notice struct {
	least     int64         // refusals on one listener; 0 = never
	lasts     time.Duration // a longer pause ends the series of an address
	isHarmful bool          // an application is affected
}

// retryTime is three times the longest pause between the connection attempts of librdkafka.
const retryTime = 30 * time.Second

var (
	routine = notice{lasts: retryTime}
	// A single mistyped command stays below ten refusals.
	harmless = notice{least: 10, lasts: retryTime}
	repeated = notice{least: 10, lasts: retryTime, isHarmful: true}
	atOnce   = notice{least: 1, lasts: retryTime, isHarmful: true}
	// A client does not repeat a loss, so the operator needs more time to see it.
	loss = notice{least: 1, lasts: 10 * time.Minute, isHarmful: true}
)

const (
	closed     = "Closed connection"
	refused    = "Refused a connection"
	delayed    = "Delayed a connection"
	foreignFix = "Ignore a port scanner or a health check. Otherwise correct the client's port, and read its log"
)

// Reasons of new connections.
var (
	AcceptFailed = declare("accept-failed", "Cannot accept a connection; will try again", Warn, atOnce,
		"the operating system cannot accept connections", "Raise the limit of open files, or set max.connections below it")
	ConnectionLimit = declare("connection-limit", "Reached max.connections", Warn, atOnce,
		"connections wait or are closed because of max.connections",
		"Raise that limit, or find the client with the most connections in 'gregor top'")
	AddressLimit = declare("address-limit", refused, Warn, repeated,
		"connections are refused because of max.connections.per.ip",
		"Let the application share and close its clients, or add the address to max.connections.per.ip.overrides")
	ConnectionRate = declare("connection-rate", delayed, Info, repeated,
		"connections wait because of max.connection.creation.rate",
		"Raise that limit, or find the client that keeps connecting in 'gregor top'")
	AddressRate = declare("address-rate", refused, Info, repeated,
		"connections are refused because of the quota connection_creation_rate",
		"Let the application keep its connections, or see 'gregor quota list'")
)

// Reasons of protocols and logins.
var (
	TLSFailed = declare("tls-failed", closed, WarnForNodes, repeated,
		"TLS handshakes fail", "Check the client's security.protocol, the CAs that it trusts, and its own certificate")
	TLSAbandoned = declare("tls-abandoned", closed, Info, harmless,
		"the client disconnects during the TLS handshake", foreignFix)
	TLSAbsent = declare("tls-absent", closed, Info, harmless,
		"the client is silent, or speaks neither TLS nor Kafka's protocol", foreignFix)
	TLSUnexpected = declare("tls-unexpected", closed, WarnForNodes, repeated,
		"the client speaks TLS to a listener without TLS", "Correct the client's security.protocol or its port")
	OtherProtocol = declare("other-protocol", closed, Info, harmless,
		"the client does not speak Kafka's protocol", foreignFix)
	LoginFailed = declare("login-failed", "Failed authentication", WarnForNodes, repeated,
		"authentication fails", "Correct the client's password, sasl.mechanism or security.protocol")
	// A client that does not re-authenticate connects again, as the audit log's sender does.
	SessionExpired = declare("session-expired", closed, Info, harmless,
		"sessions expire, and the client must reconnect",
		"Use a client that re-authenticates, or raise the lifetime of its tokens and connections.max.reauth.ms")
	// A revoked client that keeps trying is reported as LoginFailed or TLSFailed.
	Revoked = declare("credential-revoked", closed, Info, routine, "", "")
)

// Reasons of requests.
var (
	Unsupported = declare("unsupported-request", "Disconnected a client because its request is not served", Warn, repeated,
		"the client sends a request that is not served", "The node's log names the versions that are served")
	TooLarge = declare("request-too-large", closed, WarnForNodes, repeated,
		"requests are too large", "Send smaller requests, or raise socket.request.max.bytes")
	Malformed = declare("malformed-request", closed, Info, repeated,
		"requests cannot be decoded", "Update the client's library, and check the proxies between the client and the node")
	Unacknowledged = declare("acks-0-failed", closed, Info, repeated,
		"records with acks=0 are rejected, and the producer gets no error", "Fix the error, and use acks=all")
	OffsetDeleted = declare("offset-deleted", "A consumer requested deleted records", Info, loss,
		"records were deleted before a consumer read them",
		"The broker's log names the partition. Raise the topic's retention, or make the consumer faster")
	// Doctor finds these in the usage of clients, which tells the applications of one address apart.
	Rejected = declare("request-rejected", "Rejected a request", Info, routine, "", "")
)

// Reasons of open connections.
var (
	SlowSender = declare("slow-sender", closed, Info, repeated,
		"connections are closed because their requests arrive too slowly",
		"Check the client's network, or raise gregor.slow.connections.max and queued.max.request.bytes")
	SlowReader = declare("slow-reader", closed, Info, repeated,
		"connections are closed because the client does not read its responses", "Find out why the application hangs")
	Idle       = declare("idle", closed, Info, routine, "", "")
	Redirected = declare("redirected", "Disconnected a client so that it refreshes its metadata", Info, routine, "", "")
	Broken     = declare("broken", closed, Info, routine, "", "")
	Other      = declare("other", closed, Info, repeated, "connections are closed after an error", "Read the node's log")
)

// reasons is complete when the package is initialized.
var reasons []*Reason

// Reasons returns all reasons.
func Reasons() []*Reason { return reasons }

func declare(name, message string, level Level, n notice, problem, fix string) *Reason {
	r := &Reason{name, message, level, n, problem, fix}
	reasons = append(reasons, r)
	return r
}

// Error is an error with its reason.
type Error struct {
	Reason *Reason
	Err    error
	Object Object
}

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Wrap attaches the reason to an error, and keeps the error's text. The text must contain no secret.
func (r *Reason) Wrap(err error) error { return &Error{Reason: r, Err: err} }
