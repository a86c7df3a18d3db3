package operations

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/web"
	"github.com/gregorbroker/gregor/tools/human"
)

// The owners of moves and throttles.
const (
	byCommand  = "gregor command"
	byBalancer = "automatic balancer"
	byOther    = "another tool"
)

// move is a row of the running moves.
type move struct {
	balance.Move
	moves.Progress        // -1 = not known
	hindrance      string // why it cannot go on
	owner          string // "" = not known
}

// throttle has the rates of one broker, in bytes per second. -1 means no limit.
type throttle struct {
	broker        int32
	send, receive int64
	owner         string
}

// movement is all that moves at one moment.
type movement struct {
	session   *moves.Session
	state     *moves.State
	all       []move
	remaining moves.Remaining // is set only for the list
	throttles []throttle
	ratesErr  error // of the brokers whose throttles are not known
	err       error // of topics and sizes
}

// readMovement reads the moves of a topic, or all for "". It leaves their owners to addOwners.
func readMovement(r *web.Request, topic string) (*movement, error) {
	if r.Health().NoController { // the session would try again for seconds
		return nil, health.ErrNoController
	}
	m := &movement{}
	var err error
	if m.session, err = moves.Open(r.Context(), r.Client); err == nil {
		err = m.session.Retry(r.Context(), moves.BriefRetry, func() (err error) {
			limited, cancel := r.WithTimeout(detailTimeout)
			defer cancel()
			m.state, err = moves.ReadMoving(limited.Context(), m.session)
			return err
		})
	}
	if err != nil {
		return nil, web.Explained(r, "cluster brokers", err) // it needs the same permission
	}
	maps.DeleteFunc(m.state.Moving, func(k moves.Key, _ moves.Reassignment) bool { return topic != "" && k.Topic != topic })
	limited, cancel := r.WithTimeout(detailTimeout)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { m.throttles, m.ratesErr = readThrottles(limited, m.session, m.state.Live) })
	progress, err := m.session.ReadProgress(limited.Context(), m.state)
	wg.Wait()
	m.ratesErr = errors.Join(m.ratesErr, r.Health().Incomplete())
	m.err = web.Explained(r, "cluster brokers", errors.Join(m.state.Err(), err))
	for _, k := range moves.SortedKeys(m.state.Moving) {
		p, known := progress[k]
		if !known {
			p = moves.Progress{Copied: -1, Total: -1}
		}
		m.all = append(m.all, move{Move: m.state.Moving[k].Move(k), Progress: p, hindrance: m.state.Hindrance(k)})
	}
	return m, nil
}

func readThrottles(r *web.Request, s *moves.Session, brokers []int32) (out []throttle, _ error) {
	rates, err := s.ReadRates(r.Context(), brokers)
	for _, id := range brokers {
		send, receive := rates[id][moves.LeaderRate], rates[id][moves.FollowerRate]
		t := throttle{id, parseRate(send), parseRate(receive), byOther}
		if balance.Commands.OwnsRate(send) || balance.Commands.OwnsRate(receive) {
			t.owner = byCommand
		} else if balance.Controller.OwnsRate(send) || balance.Controller.OwnsRate(receive) {
			t.owner = byBalancer
		}
		if t.send >= 0 || t.receive >= 0 {
			out = append(out, t)
		}
	}
	return out, web.Explained(r, "config show", err)
}

func parseRate(text string) int64 {
	if rate, err := strconv.ParseInt(text, 10, 64); err == nil {
		return rate
	}
	return -1
}

func rateText(rate int64) string {
	if rate < 0 {
		return web.NoLimit
	}
	return web.Bytes(rate) + "/s"
}

// addOwners reads who has started some of the moves, and the order of their old replicas.
func (m *movement) addOwners(r *web.Request, rows []move) {
	moving := map[moves.Key]moves.Reassignment{}
	for _, row := range rows {
		moving[row.key()] = m.state.Moving[row.key()]
	}
	limited, cancel := r.WithTimeout(detailTimeout)
	defer cancel()
	described, err := m.session.Describe(limited.Context(), moving)
	if m.err = errors.Join(m.err, web.Explained(r, "config show", err)); err != nil {
		return
	}
	for _, d := range described {
		row := &rows[slices.IndexFunc(rows, func(row move) bool { return row.key() == d.Key() })]
		switch row.From = d.From; {
		case d.ByCommand:
			row.owner = byCommand
		case d.ByBalancer:
			row.owner = byBalancer
		case !d.Unread:
			row.owner = byOther
		}
	}
}

func (m move) key() moves.Key { return moves.Key{Topic: m.Topic, Partition: m.Partition} }

// addRemaining reads the moves that wait, and the drains.
func (m *movement) addRemaining(r *web.Request) {
	limited, cancel := r.WithTimeout(detailTimeout)
	defer cancel()
	remaining, err := m.session.ReadRemaining(limited.Context(), m.state, len(m.ownThrottles()) > 0)
	m.remaining = remaining
	m.err = errors.Join(m.err, web.Explained(r, "cluster brokers", err))
}

// leftText returns the bytes that the running and the waiting moves have yet to copy.
func (m *movement) leftText() string {
	left := m.remaining.Bytes
	if left < 0 || slices.ContainsFunc(m.all, func(row move) bool { return row.Total < 0 }) {
		return web.Unknown
	}
	for _, row := range m.all {
		left += row.Total - row.Copied
	}
	return m.bounded(web.Bytes(left))
}

// bounded marks a figure of the waiting moves that may be too low.
func (m *movement) bounded(figure string) string {
	if m.remaining.IsLowerBound {
		return "≥ " + figure
	}
	return figure
}

// ownThrottles returns the throttles that gregor's commands have set. The console changes no others.
func (m *movement) ownThrottles() []throttle {
	return slices.DeleteFunc(slices.Clone(m.throttles), func(t throttle) bool { return t.owner != byCommand })
}

var moveOrders = web.Orders[move]{
	"partition": func(a, b move) int { return a.key().Compare(b.key()) },
	"size":      func(a, b move) int { return cmp.Compare(a.Total, b.Total) },
}

func listMoves(r *web.Request) (web.View, error) {
	m, err := readMovement(r, "")
	if err != nil {
		return web.View{}, err
	}
	rows, paging := web.List(r, m.all, func(row move) string { return row.key().String() }, moveOrders)
	m.addOwners(r, rows)
	m.addRemaining(r)
	return web.View{Title: "Moves", Body: movesPage(r, m, rows, paging)}, nil
}

func brokerList(ids []int32) string { return human.Join(ids, ", ") }

func copiedText(p moves.Progress) string {
	if p.Total < 0 {
		return web.Unknown
	}
	return web.Bytes(p.Copied) + " of " + web.Bytes(p.Total)
}

var newRateField = web.Field{Name: "throttle", Label: "Throttle", Placeholder: "200MB", Required: true,
	Help: "The most bytes per second that each broker sends, and receives, for the running moves."}

func throttleForm(r *web.Request) (web.View, error) {
	return web.View{Title: "Change the throttle", Parents: []web.Link{web.Moves}, Body: web.Input(r, "text", newRateField)}, nil
}

func planThrottle(r *web.Request) (web.Plan, error) {
	rate, err := rateOf(r)
	if err != nil {
		return web.Plan{}, err
	}
	if rate == 0 {
		return web.Plan{}, web.Invalid("Running moves keep a throttle. Write a high rate instead, such as 10GB.")
	}
	m, err := readMovement(r, "")
	if err != nil {
		return web.Plan{}, err
	}
	if len(m.ownThrottles()) == 0 {
		return noOwnThrottles(m)
	}
	return web.Plan{Preview: throttlePreview(r, m, int64(rate)), Button: "Change throttle", Next: web.Moves.URL,
		Commands: []web.Command{web.Gregor("cluster moves").Flag("throttle", throttleOf(r))}}, nil
}

func noOwnThrottles(m *movement) (web.Plan, error) {
	const reason = "No broker has a throttle of gregor's commands. The automatic balancer has the setting gregor.balance.auto.rate, and other tools change their own throttles."
	return web.Plan{Preview: nothingToDo(reason)}, m.ratesErr
}

// throttleOf returns the field as the flag --throttle takes it.
func throttleOf(r *web.Request) string {
	return strings.Replace(r.Field("throttle"), web.NoLimit, "none", 1)
}

func rateOf(r *web.Request) (rate moves.Rate, _ error) {
	if err := rate.Set(throttleOf(r)); err != nil {
		return 0, web.Invalid("Throttle: %v.", err)
	}
	return rate, nil
}

func clearThrottlesForm(*web.Request) (web.View, error) {
	return web.View{Title: "Remove throttles", Parents: []web.Link{web.Moves}}, nil
}

func planClearThrottles(r *web.Request) (web.Plan, error) {
	m, err := readMovement(r, "")
	switch {
	case err != nil:
		return web.Plan{}, err
	case len(m.ownThrottles()) == 0:
		return noOwnThrottles(m)
	}
	return web.Plan{Preview: throttlePreview(r, m, -1), Button: "Remove throttles", Next: web.Moves.URL,
		Commands: []web.Command{web.Gregor("cluster moves").Switch("clear-throttles", true)}}, nil
}

func cancelForm(r *web.Request) (web.View, error) {
	title := "Cancel all moves"
	if topic := r.Param("topic"); topic != "" {
		title = "Cancel the moves of " + topic
	}
	return web.View{Title: title, Parents: []web.Link{web.Moves}}, nil
}

func planCancel(r *web.Request) (web.Plan, error) {
	topic := r.Param("topic")
	m, err := readMovement(r, topic)
	if err != nil {
		return web.Plan{}, err
	}
	if len(m.all) == 0 {
		return web.Plan{Preview: nothingToDo("No such move is running.")}, nil
	}
	m.addOwners(r, head(m.all, previewRows))
	c := web.Gregor("cluster moves")
	if topic != "" {
		c = web.Gregor("cluster moves", topic)
	}
	return web.Plan{Preview: cancelPreview(r, m), Commands: []web.Command{c.Switch("cancel", true)}, Button: "Cancel moves", Next: web.Moves.URL}, nil
}
