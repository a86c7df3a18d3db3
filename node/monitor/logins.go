package monitor

// Logins is the number of logins of clients with one mechanism on one listener.
type Logins struct {
	Listener, Mechanism string
	Failed, Repeated    bool // a repeated login is a re-authentication
	Count               int64
}

// ClientLogins returns the metrics of logins. Kafka's metrics have the label networkProcessor. On /metrics they
// have the label mechanism instead.
func ClientLogins(each func(func(Logins))) Source {
	return func(p *Page) {
		add := func(l Logins, labels ...Label) {
			name := "successful-"
			if l.Failed {
				name = "failed-"
			}
			if l.Repeated {
				name += "re"
			}
			p.Counter("kafka.server", "socket-server-metrics", name+"authentication-total", float64(l.Count), labels...)
		}
		if p.beans == nil {
			each(func(l Logins) { add(l, Label{"listener", l.Listener}, Label{"mechanism", l.Mechanism}) })
			return
		}
		sums := map[Logins]int64{}
		each(func(l Logins) { sums[Logins{Listener: l.Listener, Failed: l.Failed, Repeated: l.Repeated}] += l.Count })
		for l, count := range sums {
			l.Count = count
			add(l, Label{"listener", l.Listener})
		}
	}
}
