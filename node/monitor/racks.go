package monitor

import "github.com/gregorbroker/gregor/controller/rackloss"

// Racks returns the metric of what the loss of each rack would stop.
func Racks(get func() []rackloss.Loss) Source {
	const help = "Partitions that would refuse acks=all after the loss of the rack. " +
		"With fewer than two racks, it is 0 and the rack is empty."
	return func(p *Page) {
		losses := get()
		if losses == nil {
			losses = []rackloss.Loss{{}}
		}
		for _, l := range losses {
			for _, cause := range rackloss.Causes {
				p.Own("gregor_rack_loss_partitions", help, float64(l.Stopped[cause].Partitions),
					Label{"rack", l.Rack}, Label{"cause", string(cause)})
			}
		}
	}
}
