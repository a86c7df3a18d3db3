// Package health finds the brokers that send heartbeats, but delay or stop writes. It is pure: the time is an argument,
// in ms. Its state is not replicated, so a new active controller learns only from a slow broker itself that it was impaired.
//
// Three detectors deliver evidence to one state machine for each broker:
//
//	broken_links.go     other brokers cannot connect to the broker, or it cannot connect to them
//	stalls.go           its heartbeats are late most of the time
//	slow_brokers.go     one of its probes is far above the cluster's median
//	states.go           the state machine, and the table of its times
//	slow_controller.go  the evidence points at the controller itself
//
// By default, slowness is only reported: see Policy.
//
// Only evidence that singles a broker out counts against it. If many brokers show the same symptom, the cause is the load or
// the network of the whole cluster, and the remaining brokers could not do their work too.
package health
