// Package lifecycle registers a broker with the controller, keeps the registration alive with
// heartbeats, and hands leadership over before the broker stops.
//
//	Starting ── registered, and the metadata contains the registration ─▶ Recovery
//	Recovery ── a response and the metadata show the broker unfenced ───▶ Running
//	Running, Recovery ── Shutdown is called ────────────────────────────▶ Stopping
//	Stopping ── the controller agrees, or the deadline has passed ──────▶ Stopped
//	any state ── the registration is refused ───────────────────────────▶ Stopped (Failed returns the reason)
//
// One goroutine owns the state. New metadata, a failed directory and Shutdown are written to the
// mailbox and wake this goroutine. The start does not poll: the node is ready as soon as the
// controller has committed the registration and unfenced the broker.
//
// Heartbeats also carry the ends of this broker's logs of partitions without a leader (watch_log_ends.go).
//
// Invariants:
//   - No heartbeat asks the controller to unfence the broker before the metadata contains the
//     registration. Otherwise clients would be sent to a broker that does not know its partitions.
//   - The broker serves clients only after a response has shown it as unfenced. Before that response, its lease has
//     no end (authority.Tracker).
//   - Channels close once, in the order CaughtUp, Unfenced.
//   - The epoch never changes within one process.
package lifecycle
