package doctor

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"
)

// answers maps each request key to the response of a broker. If it has no response for a request, the
// broker closes the connection.
type answers map[int16]kmsg.Response

// serve runs a broker that gives these answers, and returns its address.
func (a answers) serve(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			go a.answer(nc)
		}
	}()
	return ln.Addr().String()
}

func (a answers) answer(nc net.Conn) {
	defer nc.Close()
	for {
		var head [12]byte // size, key, version, correlation id
		if _, err := io.ReadFull(nc, head[:]); err != nil {
			return
		}
		size, version := binary.BigEndian.Uint32(head[:]), int16(binary.BigEndian.Uint16(head[6:]))
		resp := a[int16(binary.BigEndian.Uint16(head[4:]))]
		if resp == nil || size > 1000 {
			return
		}
		_, _ = io.CopyN(io.Discard, nc, int64(size)-8)
		resp.SetVersion(version)
		out := append(make([]byte, 4), head[8:]...)
		if resp.IsFlexible() && resp.Key() != 18 {
			out = append(out, 0) // no tags
		}
		out = resp.AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := nc.Write(out); err != nil {
			return
		}
	}
}

func versions(fetch int16) *kmsg.ApiVersionsResponse {
	v := kmsg.NewPtrApiVersionsResponse()
	for key, most := range map[int16]int16{1: fetch, 3: 12, 18: 4, 32: 4, 55: 2, 60: 2} {
		v.ApiKeys = append(v.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: most})
	}
	return v
}

func examine(d *conn.Dialer, addresses ...string) string {
	var out []string
	for _, f := range Examine(context.Background(), d, addresses, func(int) {}).Findings {
		out = append(out, f.String())
	}
	return strings.Join(out, "\n")
}

// Each of the test's servers has one problem. gregor doctor must find and describe this problem.
func TestBootstrapAddressIsWrong(t *testing.T) {
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	login := kmsg.NewPtrSASLHandshakeResponse()
	login.ErrorCode, login.SupportedMechanisms = kerr.UnsupportedSaslMechanism.Code, []string{"SCRAM-SHA-256"}

	plain := &conn.Dialer{Timeout: 10 * time.Second}
	withTLS := &conn.Dialer{Timeout: 10 * time.Second, Security: &conn.Security{ClientTLS: func(host string) *tls.Config { return &tls.Config{ServerName: host} }}}
	for _, c := range []struct {
		dialer        *conn.Dialer
		address, want string
	}{
		{plain, "broker", "this is not the address of a broker"},
		{plain, "127.0.0.1:1", "nothing listens on port"},
		{&conn.Dialer{Timeout: time.Second}, web.Listener.Addr().String(), "does not answer within 1s"},
		{plain, answers{18: nil}.serve(t), "the broker closes the connection"},
		{plain, secure.Listener.Addr().String(), "the port expects TLS"},
		{plain, answers{18: versions(17), 17: login}.serve(t), "sasl.mechanism=SCRAM-SHA-256"},
		{plain, answers{18: versions(17)}.serve(t), "the broker closes the connection"},
		{withTLS, secure.Listener.Addr().String(), "does not trust the certificate"},
		{withTLS, answers{18: versions(17)}.serve(t), "the port is plaintext"},
	} {
		if got := examine(c.dialer, c.address); !strings.Contains(got, c.want) || strings.Contains(got, "\n") {
			t.Errorf("%s: %q, want one finding with %q", c.address, got, c.want)
		}
	}
}

func TestErrorsOfOtherLayers(t *testing.T) {
	d := &conn.Dialer{Timeout: time.Second, Security: &conn.Security{Login: func(context.Context, net.Conn, string) (net.Conn, error) { return nil, nil }}}
	for want, err := range map[string]error{
		"the name 127.0.0.1 does not resolve": &net.DNSError{IsNotFound: true},
		"rejects the username or password":    fmt.Errorf("log in: %w", kerr.SaslAuthenticationFailed),
		"only [PLAIN]":                        fmt.Errorf("only [PLAIN]: %w", kerr.UnsupportedSaslMechanism),
		"no answer within 1s":                 context.DeadlineExceeded,
		"something else":                      errors.New("something else"),
	} {
		if problem, fix := dial.Explain(context.Background(), d, "127.0.0.1:1", err); !strings.Contains(problem, want) || fix == "" {
			t.Errorf("%v: %q, want %q", err, problem, want)
		}
	}
}

// One broker answers. The cluster that it describes has problems with its controllers, brokers and
// partitions.
func TestClusterIsWrong(t *testing.T) {
	metadata, quorum, cluster := kmsg.NewPtrMetadataResponse(), kmsg.NewPtrDescribeQuorumResponse(), kmsg.NewPtrDescribeClusterResponse()
	configs, two := kmsg.NewPtrDescribeConfigsResponse(), "2"
	configs.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: "orders", Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "min.insync.replicas", Value: &two}}}}
	a := answers{18: versions(9), 3: metadata, 32: configs, 55: quorum, 60: cluster}
	address := a.serve(t)
	_, port, _ := net.SplitHostPort(address)
	n, _ := strconv.Atoi(port)
	id, topic := "cluster", "orders"
	metadata.ClusterID = &id
	metadata.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "127.0.0.1", Port: int32(n)}, {NodeID: 2, Host: "127.0.0.1", Port: 1}}
	metadata.Topics = []kmsg.MetadataResponseTopic{{Topic: &topic, Partitions: []kmsg.MetadataResponseTopicPartition{
		{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1}}, {Partition: 1, Leader: -1, Replicas: []int32{3}},
		{Partition: 2, Leader: -1, Replicas: []int32{1, 2}}}}}
	cluster.Brokers = []kmsg.DescribeClusterResponseBroker{{NodeID: 3, IsFenced: true}}
	now := time.Now().Add(-time.Hour).UnixMilli()
	quorum.Topics = []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{LeaderID: 7,
		CurrentVoters: []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{{ReplicaID: 7, LastFetchTimestamp: now, LastCaughtUpTimestamp: now}, {ReplicaID: 8, LastFetchTimestamp: now - 60_000}}}}}}

	d := &conn.Dialer{Timeout: 10 * time.Second}
	wants := func(texts ...string) {
		t.Helper()
		got := examine(d, address)
		if n := strings.Count(got, "\n") + 1; n != len(texts) {
			t.Errorf("%d findings, want %d:\n%s", n, len(texts), got)
		}
		for _, text := range texts {
			if !strings.Contains(got, text) {
				t.Errorf("no finding with %q:\n%s", text, got)
			}
		}
	}
	wants("older than Kafka 2.1", "broker 2 advertises 127.0.0.1:1: nothing listens",
		"controller 7: its clock differs from this machine's by 1h0m", "controller 8: it does not follow",
		"broker 3: it is fenced", "no broker leads 1 partition (orders), so", "not all replicas are in sync in 1 partition (orders)",
		"no broker leads 1 partition (orders), although all replicas are online",
		"producers with acks=all get NOT_ENOUGH_REPLICAS from 1 partition (orders)")

	quorum.Topics[0].Partitions[0].LeaderID = -1
	metadata.Topics, cluster.Brokers, metadata.Brokers = nil, nil, metadata.Brokers[:1]
	a[18] = versions(17)
	wants("no controller is active")
}
