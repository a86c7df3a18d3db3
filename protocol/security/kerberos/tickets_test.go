package kerberos

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// slowKDC answers after five seconds.
type slowKDC struct {
	requests int
	err      error
}

func (k *slowKDC) tickets() *Tickets {
	return &Tickets{replaceAfter: time.Minute, byHost: map[string]*hostTicket{}, fetch: func(string) (*ticket, error) {
		k.requests++
		err := k.err
		time.Sleep(5 * time.Second)
		return goodOrder().ticket(), err
	}}
}

func TestValidTicketIsUsedWhileTheKDCIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kdc, down := &slowKDC{}, errors.New("down")
		tickets := kdc.tickets()
		for i, step := range []struct {
			after, waits time.Duration
			kdc, want    error
			requests     int
		}{
			{0, 5 * time.Second, nil, nil, 1},
			{30 * time.Second, 0, nil, nil, 1},
			{time.Minute, 0, down, nil, 2}, // the ticket is to be replaced
			{time.Second, 0, down, nil, 2},
			{time.Hour, 5 * time.Second, down, down, 3}, // the ticket has expired
			{retryAfter / 2, 0, down, down, 3},
			{retryAfter, 5 * time.Second, nil, nil, 4},
		} {
			time.Sleep(step.after)
			kdc.err = step.kdc
			began := time.Now()
			_, err := tickets.Start(t.Context(), "host")
			synctest.Wait()
			if err != step.want || time.Since(began) != step.waits || kdc.requests != step.requests {
				t.Fatalf("step %d: %v after %v and %d requests", i, err, time.Since(began), kdc.requests)
			}
		}
	})
}

func TestLoginsShareOneRequestAndCanGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kdc := &slowKDC{}
		tickets := kdc.tickets()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := tickets.Start(ctx, "host"); err == nil {
			t.Error("the login has waited beyond its deadline")
		}
		if _, err := tickets.Start(t.Context(), "host"); err != nil || kdc.requests != 1 {
			t.Errorf("%v after %d requests", err, kdc.requests)
		}
	})
}
