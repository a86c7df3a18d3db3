package chart

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/gregorbroker/gregor/internal/parallel"
)

const (
	httpPort     = "9404"
	probeTimeout = 5 * time.Second
	probesAtOnce = 32
)

// probeAll sets the health of the nodes.
func probeAll(ctx context.Context, lists ...[]node) error {
	for _, nodes := range lists {
		parallel.For(probesAtOnce, len(nodes), func(i int) { nodes[i].health = probe(ctx, nodes[i].host) })
	}
	return ctx.Err() // after a timeout, all nodes would look stopped
}

// probeClient uses no proxy, although the pod's variables may name one.
var probeClient = &http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

func probe(ctx context.Context, host string) health {
	switch {
	case host == "" || !passes(ctx, host, "/livez"):
		return stopped
	case passes(ctx, host, "/insyncz"):
		return inSync
	}
	return running
}

func passes(ctx context.Context, host, path string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(host, httpPort)+path, nil)
	if err != nil {
		return false
	}
	resp, err := probeClient.Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
