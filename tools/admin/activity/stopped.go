package activity

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	// quietTime is the time after which a client counts as stopped.
	quietTime = 20 * time.Second
	// stopTime is the time that a client gets for its last requests, after the check has begun.
	stopTime = 2 * time.Second
)

// StopCheck finds out whether the clients of a topic have stopped.
type StopCheck struct {
	Topic       string
	OnlyReaders bool
	// Waits lets the check wait for clients that may just have stopped.
	Waits bool
	// Inspect gets each answer of the brokers, and may end the check.
	Inspect func(*Activity) error
	// Notice gets a line about a wait.
	Notice func(line string)
}

// Run returns the names of the clients that have not stopped, or "". Without Waits, these are all clients of the last seconds.
func (c StopCheck) Run(ctx context.Context, cl *kgo.Client) (clients string, _ error) {
	_, list, err := topic.Read(ctx, cl, []string{c.Topic})
	if err != nil {
		return "", err
	}
	for began, isFirst := time.Now(), true; ; isFirst = false {
		waited := time.Since(began)
		a := &ReadClients(ctx, cl, list)[0]
		if err := c.Inspect(a); err != nil {
			return "", err
		}
		quiet, names := c.lastUse(a)
		switch {
		case quiet >= quietTime:
			return "", nil
		case !c.Waits || quiet < waited-stopTime:
			return namesOf(names), nil
		case isFirst:
			c.Notice(fmt.Sprintf("Waiting %v to see whether %s has stopped.", (quietTime - quiet).Round(time.Second), namesOf(names)))
		}
		if err := admin.Pause(ctx, time.Second); err != nil {
			return "", err
		}
	}
}

// lastUse returns the time since the last use that counts, and the clients that may still run.
func (c StopCheck) lastUse(a *Activity) (quiet time.Duration, names []string) {
	quiet = forever
	for _, client := range a.Recent(quietTime) {
		age := a.Age(client.LastRead)
		if isReader := age <= quietTime && !extensions.ReadsAnyTopic(client.ClientID); isReader || !c.OnlyReaders {
			quiet = min(quiet, age)
			names = append(names, client.Name())
		}
	}
	if !c.OnlyReaders {
		return a.Quiet(), names
	}
	return quiet, names
}

// namesOf has no names if the clock has jumped, or a broker has just restarted.
func namesOf(clients []string) string {
	if len(clients) == 0 {
		return "a client"
	}
	return human.Some(clients)
}
