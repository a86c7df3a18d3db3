// Package health finds the brokers that send heartbeats, but delay or stop writes. It is pure: the time is an argument,
// in ms. Its state is not replicated. A new active controller starts with healthy brokers, except that a slow broker
// reports its own slowness.
//
// Three detectors deliver evidence to one state machine for each broker:
//
//	broken_links.go     other brokers cannot connect to the broker, or it cannot connect to them
//	cut_racks.go        a part of that detector: after a network partition between racks, it blames only one rack
//	stalls.go           the broker's heartbeats are late most of the time
//	slow_brokers.go     one of its probes is far above the cluster's median
//	states.go           the state machine, and the table of its times
//
// Two more detectors answer other questions:
//
//	connected.go        have all brokers connected to a broker since it was unfenced? Until then, it is passed over
//	slow_controller.go  must the controller resign, because its own node is the cause? See JudgeOwnNode, which also
//	                    delivers evidence of slowness against the broker in that node
//
// Cluster.Observe runs all but the last one for each heartbeat. The files in testdata show examples.
//
// By default, slowness is only reported: see Policy.
//
// Only evidence that singles a broker out counts against it. If many brokers show the same symptom, the cause is the load or
// the network of the whole cluster, and the remaining brokers could not do their work too.
package health
