package gregortest

import (
	"time"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
)

// Kill crashes nodes at the same instant, as SIGKILL does. Nothing more reaches their disks or the network; their
// connections close, and their ports refuse new ones. What they have written is kept. It is an error if one of them is
// not running.
func (c *Cluster) Kill(ids ...int) error { return c.c.Kill(ids) }

// PowerOff is like Kill, but the nodes also lose all data that they have not synced. Nodes that are down lose it too.
// PowerOff needs the option InMemory.
//
// Without Dir, a cluster has gregor.fsync.enable=false. So if all replicas of a partition lose power, acknowledged
// records may be lost. Set that property to true for the behaviour of a production cluster.
func (c *Cluster) PowerOff(ids ...int) error { return c.c.PowerOff(ids) }

// Clients stands for all clients in [Cluster.Cut].
const Clients = 0

// Cut stops all traffic between two nodes, or between a node and [Clients], until Heal. The cut is silent, like lost
// packets: no connection closes, and requests get no answer. It also lasts through Restart.
func (c *Cluster) Cut(a, b int) error { return c.c.Cut(a, b) }

// Isolate cuts a node off from all other nodes. Clients still reach it, unless they are cut off too.
func (c *Cluster) Isolate(id int) error { return c.c.Isolate(id) }

// Heal ends all cuts. As with TCP, what was sent during a cut then arrives.
func (c *Cluster) Heal() error { return c.c.Heal() }

// CutOneWay is like Cut, but stops only what `from` sends. Neither side can open a connection. It needs the option InMemoryNetwork.
func (c *Cluster) CutOneWay(from, to int) error { return c.c.CutOneWay(from, to) }

// StallConnections makes the open connections between two nodes, or a node and [Clients], deliver nothing for d. New
// connections work. Afterwards all bytes arrive, also those of a sender that has given up and closed its connection. With a
// long d, it is a firewall that has forgotten the connections. Heal does not end it. It needs the option InMemoryNetwork.
func (c *Cluster) StallConnections(a, b int, d time.Duration) error {
	return c.c.StallConnections(a, b, d)
}

// Link is the quality of the network between two nodes. The zero value has no delay and no limit.
type Link struct {
	// Latency is the delay of one direction, which is half a round trip.
	Latency time.Duration
	// BytesPerSecond limits each direction of each connection; 0 means no limit.
	BytesPerSecond int
}

// SetLink sets the quality of the network between two nodes, or a node and [Clients]. It needs the option InMemoryNetwork.
func (c *Cluster) SetLink(a, b int, l Link) error {
	return c.c.SetLink(a, b, faultnet.Link{Latency: l.Latency, BytesPerSecond: l.BytesPerSecond})
}

// Disk names the disks of a node. A disk has one fault at a time, which lasts through Restart.
type Disk struct {
	// Node is the id of the node.
	Node int
	// LogDir is the number of a log directory, from 1, or [MetadataDir]. 0 means all directories of the node.
	LogDir int
}

// MetadataDir is the LogDir of the [Disk] with the metadata log.
const MetadataDir = -1

// SlowDisk delays each read, write and sync.
func (c *Cluster) SlowDisk(d Disk, delay time.Duration) error {
	return c.c.SetDiskFault(cluster.Disk(d), faultdisk.Fault{Delay: delay})
}

// HangDisk makes each operation block until the fault ends. After log.dir.failure.timeout.ms the node treats the disk
// as failed.
func (c *Cluster) HangDisk(d Disk) error {
	return c.c.SetDiskFault(cluster.Disk(d), faultdisk.Fault{Hangs: true})
}

// FillDisk leaves no free space: a write that makes a file longer fails with ENOSPC. Deleting files does not help.
func (c *Cluster) FillDisk(d Disk) error {
	return c.c.SetDiskFault(cluster.Disk(d), faultdisk.Fault{Full: true})
}

// FailDisk makes each operation fail with EIO. The node notices it at its next operation. A failed log directory is
// offline until RepairDisk and Restart. Without its metadata log or its last log directory the node ends; see [Cluster.Done].
func (c *Cluster) FailDisk(d Disk) error {
	return c.c.SetDiskFault(cluster.Disk(d), faultdisk.Fault{Fails: true})
}

// RepairDisk ends the fault of a disk, and keeps its data.
func (c *Cluster) RepairDisk(d Disk) error {
	return c.c.SetDiskFault(cluster.Disk(d), faultdisk.Fault{})
}

// WipeDisk replaces a disk of a node that is down by a healthy, empty one. Restart formats it with a new directory id.
//
// A controller without its metadata log is a new voter, which replaces the former one; WaitInSync waits for that. The other
// controllers must form a majority meanwhile. So WipeDisk refuses the metadata log of one of fewer than three
// controllers, and that of a second controller before the first has rejoined.
func (c *Cluster) WipeDisk(d Disk) error { return c.c.WipeDisk(cluster.Disk(d)) }

// Certificate is a kind of certificate for [Cluster.SetCertificate].
type Certificate int

// The kinds of certificates.
const (
	ValidCertificate     Certificate = iota // renews the certificate
	ExpiredCertificate                      // has expired; a broker refuses to start with it
	UntrustedCertificate                    // is from an authority that clients and other nodes do not trust
	WrongHostCertificate                    // is for another host
)

// SetCertificate replaces the certificate of a node. As in production, only new connections notice it. For
// ExpiredCertificate, it waits about a second while a short-lived certificate expires. It needs the option TLS.
func (c *Cluster) SetCertificate(id int, kind Certificate) error {
	return c.c.SetCertificate(id, cluster.Certificate(kind))
}

// AdvanceClock moves the wall clock of all nodes forward, which they use for timestamps, retention and expiry. Timeouts,
// certificates, OAuth tokens and clients keep the real time, so records that clients stamp afterwards look old by d.
func (c *Cluster) AdvanceClock(d time.Duration) error { return c.c.AdvanceClock(d) }
