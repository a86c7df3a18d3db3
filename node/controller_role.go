package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// quorumOptions returns the options for the metadata quorum.
func (n *Node) quorumOptions() raftio.Options {
	cfg, v, f := n.cfg, n.cfg.Values, n.folders
	requestTimeout := ms(v.Int(prop.ControllerQuorumRequestTimeoutMs))
	o := raftio.Options{
		FS: f.disk.fs, Dir: filepath.Join(cfg.MetadataDir, format.MetadataFolder),
		ClusterID: f.meta.ClusterID, DirectoryID: f.meta.DirectoryID, NodeID: cfg.ID,
		CanBeVoter: cfg.Controller, ListenerName: cfg.ControllerNames[0],
		AutoJoin: v.Bool(prop.ControllerQuorumAutoJoinEnable),
		Config: raftio.Config{
			ElectionTimeout:  ms(v.Int(prop.ControllerQuorumElectionTimeoutMs)),
			FetchTimeout:     v.Timeouts().QuorumFetch,
			FetchMaxWait:     v.Timeouts().QuorumWait,
			ElectionBackoff:  cmp.Or(ms(v.Int(prop.ControllerQuorumElectionBackoffMaxMs)), time.Millisecond), // 0 would mean the default
			RequestTimeout:   requestTimeout,
			RetryBackoff:     cmp.Or(ms(v.Int(prop.ControllerQuorumRetryBackoffMs)), time.Millisecond),
			FetchMaxBytes:    v.Int(prop.ControllerQuorumFetchMaxBytes),
			SnapshotMaxBytes: v.Int(prop.ControllerQuorumFetchSnapshotMaxBytes),
			SegmentBytes:     int64(v.Int(prop.MetadataLogSegmentBytes)),
			SegmentMs:        cmp.Or(v.Long(prop.MetadataLogSegmentMs), 1),
			RetentionBytes:   cmp.Or(v.Long(prop.MetadataMaxRetentionBytes), 1),
			RetentionMs:      cmp.Or(v.Long(prop.MetadataMaxRetentionMs), 1),
		},
		Dial:  n.dialer(cfg.ControllerNames[0], max(requestTimeout, conn.SetUpTime)).Dial,
		Clock: n.clock.Now, ClusterTime: n.clock, Logger: n.log.Named(controllerLogger), Failed: n.quorumFailed,
	}
	if !v.IsSet(prop.ControllerQuorumRequestTimeoutMs) {
		o.Config.Silence = max(o.Config.FetchTimeout/3, 500*time.Millisecond)
	}
	// Kafka's default delay of 25 ms reduces the number of flushes. gregor does not need a delay: all
	// records that arrive during a flush are written by the next flush together.
	if v.IsSet(prop.ControllerQuorumAppendLingerMs) {
		o.Config.AppendLinger = ms(v.Int(prop.ControllerQuorumAppendLingerMs))
	}
	for _, e := range cfg.ControllerAdvertised {
		o.Endpoints = append(o.Endpoints, raft.Endpoint{Name: e.Name, Host: e.HostOrLocalhost(), Port: uint16(e.Port)})
	}
	for _, s := range cfg.Voters {
		o.StaticVoters = append(o.StaticVoters, format.NewVoter(ids.NodeID(s.ID), ids.DirectoryID{},
			raft.Endpoint{Name: cfg.ControllerNames[0], Host: s.Host, Port: uint16(s.Port)}))
	}
	for _, b := range cfg.Bootstrap {
		o.Bootstrap = append(o.Bootstrap, net.JoinHostPort(b.Host, strconv.Itoa(b.Port)))
	}
	return o
}

// dialController connects to the active controller: in memory if it is in this node, and otherwise through the network.
func (n *Node) dialController(ctx context.Context, id ids.NodeID) (forward.Peer, error) {
	if id == n.cfg.ID && n.controllers != nil {
		return conn.DialNode(ctx, n.controllers.pipe, n.linkClientID())
	}
	address := n.controller.LeaderAddress()
	if address == "" {
		return nil, fmt.Errorf("the address of controller %d is not known", id)
	}
	dial := n.controllerDial(address)
	limit := n.cfg.Values.Timeouts().Failure() * 2 / 5 // before a heartbeat times out, so that the idle links are closed too
	silence, _ := n.linkSilences.LoadOrStore(address, conn.NewSilence(limit, dial, nil))
	return silence.(*conn.Silence).Client(ctx, dial, n.linkClientID())
}

func (n *Node) controllerDial(address string) conn.DialFunc {
	return func(ctx context.Context) (net.Conn, error) {
		return n.dialer(n.cfg.ControllerNames[0], dialTimeout).Dial(ctx, address)
	}
}

func (n *Node) linkClientID() string { return linkClientID + strconv.Itoa(int(n.cfg.ID)) }

// controllerServer serves the controller listeners. It also serves in-memory connections from a broker
// in the same node.
type controllerServer struct {
	server *conn.Server
	memory net.Listener
	pipe   conn.DialFunc // connects to memory
}

func newControllerServer(o conn.Options) *controllerServer {
	memory, pipe := conn.Pipe()
	return &controllerServer{server: conn.NewServer(o), memory: memory, pipe: pipe}
}

// open opens the controller listeners.
func (s *controllerServer) open(cfg *config.Node, security securities, ports []port, h conn.Handler) error {
	v := cfg.Values
	for i := range ports {
		l, err := ports[i].open(v.Int(prop.SocketListenBacklogSize))
		if err != nil {
			return err
		}
		s.server.Start(l, ports[i].Name, h, listenerOptions(v, security[ports[i].Name]))
	}
	s.server.Start(s.memory, ports[0].Name, h, listenerOptions(v, nil))
	return nil
}

func ms(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
