// Package faults contains no code. Its three folders inject random faults at three levels. Use the first one that can show
// the bug, because each is slower and harder to replay than the one before.
//
//   - cores (`make faults-cores`) simulates the pure cores of the quorum and of replication. A seed replays a run exactly.
//     Use it for elections, truncation, the ISR and other rules that depend on the order of messages.
//   - nodes (`make faults-nodes`) runs whole nodes inside one process, by default in virtual time. A seed replays the plan,
//     but not the scheduling. Use it for a feature that must survive faults of disks, links and nodes.
//   - processes (`make faults-processes`) runs the real program with librdkafka, the Java client and franz-go. Use it if the
//     kernel, a real client library or Apache Kafka matters.
//
// A test of one known sequence of faults belongs in tests/integration.
package faults
