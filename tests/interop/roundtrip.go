package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// roundTrips produces, consumes, commits and resumes with every client and codec.
func (s *suite) roundTrips() {
	for _, codec := range clients.Codecs {
		s.run("client/franz-go/"+codec, func(t *c) {
			t.topic("clients-franz-go-"+codec, 3)
			ctx, cancel := limited()
			defer cancel()
			r, err := clients.Franz(ctx, t.srv.Addr(), *count, codec)
			t.check(err)
			t.check(r.Check(*count))
			t.check(clients.Verify(ctx, t.srv.Addr(), "clients-franz-go-"+codec, codec, *count))
		})
	}
	if s.home == "" {
		s.skip("client/java", "Apache Kafka's jars could not be fetched", len(clients.Codecs))
	} else if s.wantsClient("java") {
		cs, err := clients.Java(s.cache, s.home)
		s.programs(cs, err, "java")
	}
	if s.wantsClient("confluent-python", "aiokafka") {
		cs, err := clients.Python(s.cache)
		s.programs(cs, err, "confluent-python", "aiokafka")
	}
	for _, name := range []string{"kafkajs", "confluent-javascript"} {
		if s.wantsClient(name) {
			cs, err := clients.Node(s.cache, name)
			s.programs(cs, err, name)
		}
	}
}

// wantsClient reports whether -run selects a case of one of the clients. If it returns false, these
// clients are not installed, because the installation takes minutes.
func (s *suite) wantsClient(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return slices.ContainsFunc(clients.Codecs, func(codec string) bool { return s.filter.selects("client/" + name + "/" + codec) })
	})
}

// programs runs client programs. If the parameter `err` is not nil, the clients listed in `names`
// could not be installed. The cases of these clients are then skipped if a tool is missing on this
// machine, and fail after any other error.
func (s *suite) programs(cs []clients.Client, err error, names ...string) {
	var missing clients.Missing
	switch {
	case errors.As(err, &missing):
		for _, n := range names {
			s.skip("client/"+n, err.Error(), len(clients.Codecs))
		}
	case err != nil:
		for _, n := range names {
			s.run("client/"+n, func(t *c) { t.fatalf("install: %v", err) })
		}
	}
	for _, cl := range cs {
		s.program(cl)
	}
}

// program runs one client for all codecs in one process, because the start of a process takes longer
// than a round trip. Each codec is a case.
func (s *suite) program(cl clients.Client) {
	if !s.filter.selects("client/" + cl.Name) {
		return
	}
	var res map[string]clients.Result
	start := time.Now()
	s.run("client/"+cl.Name+"/program", func(t *c) {
		for _, codec := range clients.Codecs {
			t.topic(fmt.Sprintf("clients-%s-%s", cl.Name, codec), 3)
		}
		cmd := cl.Command(t.srv.Addr(), *count, clients.Codecs)
		out, err := t.execFor(cmd, "", 20*time.Minute)
		var bad error
		res, bad = clients.Parse(out)
		t.check(errors.Join(err, bad))
	})
	for _, codec := range clients.Codecs {
		s.run("client/"+cl.Name+"/"+codec, func(t *c) {
			r, ok := res[codec]
			if !ok {
				t.fatalf("the program printed no result for %s (%.0f s)", codec, time.Since(start).Seconds())
			}
			t.check(r.Check(*count))
			ctx, cancel := limited()
			defer cancel()
			t.check(clients.Verify(ctx, t.srv.Addr(), fmt.Sprintf("clients-%s-%s", cl.Name, codec), codec, *count))
		})
	}
}
