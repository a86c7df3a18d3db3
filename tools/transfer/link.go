package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// RequestTimeout ends the wait for a broker that hangs.
const RequestTimeout = 30 * time.Second

// Link is one goroutine's connection to a broker. It opens at its first request, and again after an error. Unlike kgo,
// it reads all responses into one buffer, which halves the memory of a copy.
type Link struct {
	Dialer            *conn.Dialer
	Address, ClientID string

	exchange *conn.Exchange
	// hasKafkaLog is set once the broker has shown that a batch ends each of its logs.
	hasKafkaLog bool
}

// Send returns a response that is valid until the next call.
func (k *Link) Send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	if k.exchange == nil {
		nc, err := k.Dialer.Dial(ctx, k.Address)
		if err != nil {
			return nil, err
		}
		if k.exchange, err = conn.NewNodeExchange(ctx, nc, k.ClientID); err != nil {
			return nil, err
		}
	}
	resp, err := k.exchange.Do(ctx, req)
	if err != nil {
		k.Close()
	}
	if errors.Is(err, kerr.UnsupportedVersion) {
		err = fmt.Errorf("a copy with the same offsets needs the protocol of Kafka 2.1, which Azure Event Hubs does not have, for example; "+
			"use MirrorMaker 2: %w", err)
	}
	return resp, err
}

// ProveEmpty reports whether the offsets for which an answer has no batch contain no records. It overwrites the last response.
func (k *Link) ProveEmpty(ctx context.Context, a *logread.Answer) bool {
	if a.LastStableOffset <= a.From.Offset || !k.mayHideOffsets(ctx) {
		return false
	}
	at := a.From
	at.LastEpoch = nil
	for _, at.Offset = range continuity.ProbeOffsets(a) {
		probes, throttle := logread.Reader{Send: k.Send, Committed: true, MaxBytes: at.MaxBytes}.Fetch(ctx, at)
		if throttle > 0 || !continuity.ProvesEmpty(&probes[0]) {
			return false
		}
	}
	return true
}

// mayHideOffsets is false for Apache Kafka and gregor. They keep the last batch of a log, so their empty answers only mean that
// a disk or an object store is slow. They serve WriteTxnMarkers, which brokers with another kind of log do not need.
func (k *Link) mayHideOffsets(ctx context.Context) bool {
	if k.hasKafkaLog {
		return false
	}
	resp, err := k.Send(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return false
	}
	versions := resp.(*kmsg.ApiVersionsResponse)
	k.hasKafkaLog = kversion.FromApiVersionsResponse(versions).HasKey(kmsg.WriteTxnMarkers.Int16())
	return versions.ErrorCode == 0 && !k.hasKafkaLog
}

// Close closes the connection, if it is open.
func (k *Link) Close() {
	if k.exchange != nil {
		k.exchange.Close()
		k.exchange = nil
	}
}
