package nodes

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

// strikeStore passes the store's requests to f, from the first one for a segment with the given method. An earlier start would
// stop each copy at its check of the store's mark. The results wait for that request, and repair the store.
func (r *run) strikeStore(method string, f objectstest.Interceptor) (hit, repair func() error) {
	r.logs.tolerate(tierLacksStore) // a broker may give up a request long after the repair
	var seen atomic.Bool
	r.store.Intercept(func(w http.ResponseWriter, req *http.Request, next http.Handler) {
		if req.Method == method && strings.Count(req.URL.Path, "/") > 2 && !strings.Contains(req.URL.Path, marksFolder) {
			seen.Store(true)
		}
		if seen.Load() {
			f(w, req, next)
		} else {
			next.ServeHTTP(w, req)
		}
	})
	hit = func() error {
		return r.retry("a request to the store", func(context.Context) error {
			if !seen.Load() {
				return fmt.Errorf("no broker sends %s", method)
			}
			return nil
		})
	}
	return hit, func() error { r.store.Intercept(nil); return nil }
}

// storeHangs holds all requests, and carries them out at the repair, also if their sender has given up. Meanwhile the leader
// of a copy is killed, so its objects arrive after another broker has taken its place.
func storeHangs(r *run, s step) error {
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	hit, repair := r.strikeStore(http.MethodPut, func(w http.ResponseWriter, req *http.Request, next http.Handler) {
		body, _ := io.ReadAll(req.Body) // the server refuses a short body
		<-released
		req.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, req.WithContext(context.Background()))
	})
	leader, err := r.leaderOf(tieredTopic)
	if err != nil {
		return err
	}
	return inOrder(hit, on(r.cluster.Kill, leader), r.goesOn(withoutStore), on(r.cluster.Restart, leader), r.lasts(s), repair)
}

// lasts lets a long step of the store remain, and then checks that everything else still goes on.
func (r *run) lasts(s step) func() error {
	if !s.long {
		return r.linger
	}
	return func() error { return inOrder(r.outlastSession, r.goesOn(withoutStore)) }
}

// leaderOf returns the leader of a topic's first partition.
func (r *run) leaderOf(topic string) (id int, err error) {
	err = r.retry("the leader of "+topic, func(ctx context.Context) error {
		topics, err := r.metadata(ctx, 0, topic)
		if err != nil {
			return err
		}
		for _, p := range topics[0].Partitions {
			if id = int(p.Leader); p.Partition == 0 && id > 0 {
				return nil
			}
		}
		return fmt.Errorf("%s-0 has none", topic)
	})
	return id, err
}

// storeFails refuses all requests, with an error that brokers repeat at once or with one that they do not.
func storeFails(r *run, s step) error {
	hit, repair := r.strikeStore(http.MethodPut, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		if s.other%2 == 0 {
			objectstest.RefuseS3(w, http.StatusServiceUnavailable, "SlowDown")
		} else {
			objectstest.RefuseS3(w, http.StatusForbidden, "AccessDenied")
		}
	})
	return inOrder(hit, r.goesOn(withoutStore), r.lasts(s), repair)
}

// storeLosesReplies carries out each request. It then closes the connection, or reports a failure, for half of them.
func storeLosesReplies(r *run, s step) error {
	draw := r.lockedRandom("lost replies")
	hit, repair := r.strikeStore(http.MethodPut, func(w http.ResponseWriter, req *http.Request, next http.Handler) {
		n := draw(4)
		if n >= 2 {
			next.ServeHTTP(w, req)
			return
		}
		if next.ServeHTTP(httptest.NewRecorder(), req); n == 0 {
			panic(http.ErrAbortHandler)
		}
		objectstest.RefuseS3(w, http.StatusBadRequest, "InvalidRequest")
	})
	return inOrder(hit, r.goesOn(withoutStore), r.lasts(s), repair)
}

// storeDamages inverts one bit in half of the downloads. Meanwhile a broker returns with empty disks, so it needs the state
// of the producers and the leader epochs from the store, and has nothing in its cache.
func storeDamages(r *run, s step) error {
	r.logs.tolerate(tierSeesDamage)
	draw := r.lockedRandom("damage")
	hit, repair := r.strikeStore(http.MethodGet, func(w http.ResponseWriter, req *http.Request, next http.Handler) {
		reply := httptest.NewRecorder()
		next.ServeHTTP(reply, req)
		body := reply.Body.Bytes()
		if req.Method == http.MethodGet && req.URL.RawQuery == "" && reply.Code < 300 && len(body) > 0 && draw(2) == 0 {
			body[draw(len(body))] ^= 1 << draw(8)
		}
		maps.Copy(w.Header(), reply.Header())
		w.WriteHeader(reply.Code)
		_, _ = w.Write(body) // the broker may have ended
	})
	return inOrder(on(r.cluster.Kill, s.broker), r.goesOn(withoutStore), r.onLogDirs(r.cluster.WipeDisk, s.disk()), on(r.cluster.Restart, s.broker),
		hit, r.lasts(s), repair)
}

// lockedRandom returns a function like rand.IntN for several goroutines.
func (r *run) lockedRandom(purpose string) func(n int) int {
	var mu sync.Mutex
	rnd := random(r.seed, purpose)
	return func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return rnd.IntN(n)
	}
}

// storeAway stands for the faults above in virtual time, where the store has no socket.
func storeAway(r *run, s step) error {
	r.breakStore(s.rnd)
	defer r.faultyStore.Set()
	return inOrder(r.goesOn(withoutStore), r.lasts(s))
}

func (r *run) breakStore(rnd *rand.Rand) {
	r.logs.tolerate(tierLacksStore)
	f := pick(rnd, objectstest.Fault{Hang: true}, objectstest.Fault{Err: objectstest.ErrInjected}, objectstest.Fault{Err: objectstest.ErrInjected, LoseReply: true})
	f.Op, f.Skip = pick(rnd, objectstest.Any, objectstest.Any, objectstest.Put, objectstest.Get, objectstest.Delete), rnd.IntN(5)
	r.say("the store gets the fault %+v", f)
	r.faultyStore.Set(f)
}
