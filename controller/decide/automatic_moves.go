package decide

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

var (
	leadersKey, followersKey = prop.LeaderReplicationThrottledReplicas.Name(), prop.FollowerReplicationThrottledReplicas.Name()
	rateKeys                 = []string{prop.LeaderReplicationThrottledRate.Name(), prop.FollowerReplicationThrottledRate.Name()}
	diskRateKey              = prop.ReplicaAlterLogDirsIOMaxBytesPerSecond.Name()
)

// BalancerStep is what the automatic balancer asks for at one time.
type BalancerStep struct {
	Start  []balance.Move
	Cancel []ids.TopicPartition
	// Throttled are the topics that have throttles of the balancer.
	Throttled []string
	Rate      int64 // bytes per second
	// KeepRates is set while others move replicas, because they may rely on the balancer's rates.
	KeepRates bool
}

// AutomaticMoves starts and cancels moves, and leaves exactly the throttles that the balancer's running moves need. All is one atomic
// change, so the next controller finds no move without its throttle. It returns the moves that start: the plan may be out of date.
func AutomaticMoves(e *Env, s BalancerStep) (d Decision, started []balance.Move) {
	d.Atomic, d.Rebalances = true, true
	var running []balance.Move
	for _, name := range s.Throttled {
		senders := balance.Controller.Brokers(e.Image.Configs.Topic(name)[leadersKey])
		for _, index := range BalancerPartitions(e.Image, name) {
			tp := ids.TopicPartition{Topic: name, Partition: index}
			p := e.Image.Topics.Partition(tp)
			if p != nil && p.Reassigning() && (!slices.Contains(s.Cancel, tp) || e.reassign(&d, name, index, nil, true) != nil) {
				m := RunningMove(tp, p)
				m.RestoreOrder(senders[index])
				running = append(running, m)
			}
		}
	}
	topics := slices.Clone(s.Throttled)
	for _, m := range s.Start {
		if e.stillFits(m) && e.reassign(&d, m.Topic, m.Partition, m.To, false) == nil {
			started, topics = append(started, m), append(topics, m.Topic)
		}
	}
	throttles := balance.ThrottlesOf(append(running, started...))
	slices.Sort(topics)
	for _, name := range slices.Compact(topics) {
		res := image.Resource{Type: image.TopicResource, Name: name}
		now := e.Image.Configs.Of(res)
		e.setConfig(&d, res, leadersKey, balance.Controller.Replace(now[leadersKey], throttles.Leaders[name]))
		e.setConfig(&d, res, followersKey, balance.Controller.Replace(now[followersKey], throttles.Followers[name]))
	}
	e.setRates(&d, throttles.Brokers, s)
	return e.afterTransfers(d), started
}

func (e *Env) stillFits(m balance.Move) bool {
	p := e.Image.Topics.Partition(ids.TopicPartition{Topic: m.Topic, Partition: m.Partition})
	unfit := func(id ids.NodeID) bool {
		return !p.Has(id) && (!e.active(id) || e.Image.Cluster.Broker(id).AllCordoned())
	}
	return p != nil && p.HasLeader() && !p.Reassigning() && slices.Equal(p.Replicas, nodes(m.From)) && !slices.ContainsFunc(nodes(m.To), unfit)
}

// setRates gives the brokers the balancer's rate unless they have one of somebody else, and takes it from all others. A command's
// rate is replaced while only the balancer moves replicas: the command was killed, or the broker was down when the command ended.
func (e *Env) setRates(d *Decision, brokers []int32, s BalancerStep) {
	needed := map[string]bool{}
	e.Image.Configs.EachOf(image.BrokerResource, func(name string, _ map[string]string) { needed[name] = false })
	for _, id := range brokers {
		needed[strconv.Itoa(int(id))] = true
	}
	defaults := e.Image.Configs.Of(image.Resource{Type: image.BrokerResource})
	for _, name := range slices.Sorted(maps.Keys(needed)) {
		res := image.Resource{Type: image.BrokerResource, Name: name}
		for _, key := range rateKeys {
			now := e.Image.Configs.Of(res)[key]
			left := needed[name] && !s.KeepRates && balance.Commands.OwnsRate(now)
			switch own := balance.Controller.OwnsRate(now); {
			case needed[name] && (own || (now == "" || left) && defaults[key] == ""):
				e.setConfig(d, res, key, balance.Controller.Rate(s.Rate))
			case own && !s.KeepRates, left:
				e.setConfig(d, res, key, "")
			}
		}
	}
}

// ThrottleDisks gives the brokers the balancer's rate for moves between disks, unless they have one of somebody else. It takes that rate from all others.
func ThrottleDisks(e *Env, brokers []int32, rate int64) (d Decision) {
	defaults := e.Image.Configs.Of(image.Resource{Type: image.BrokerResource})
	e.Image.Cluster.EachBroker(func(b *image.Broker) bool {
		res := image.Resource{Type: image.BrokerResource, Name: strconv.Itoa(int(b.ID))}
		now := e.Image.Configs.Of(res)[diskRateKey]
		if own := balance.Controller.OwnsRate(now); slices.Contains(brokers, int32(b.ID)) && (own || now == "" && defaults[diskRateKey] == "") {
			e.setConfig(&d, res, diskRateKey, balance.Controller.Rate(rate))
		} else if own {
			e.setConfig(&d, res, diskRateKey, "")
		}
		return true
	})
	return d
}

// ThrottledDisks returns the brokers that have the rate of ThrottleDisks.
func ThrottledDisks(img *image.Image) (brokers []int32) {
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		if balance.Controller.OwnsRate(img.Configs.Of(image.Resource{Type: image.BrokerResource, Name: strconv.Itoa(int(b.ID))})[diskRateKey]) {
			brokers = append(brokers, int32(b.ID))
		}
		return true
	})
	return brokers
}

// removeMarkedRates removes the rates that the commands or the balancer have given a broker. A command cannot do that while the broker
// is down, and they would limit a later broker with the same id.
func (e *Env) removeMarkedRates(d *Decision, id ids.NodeID) {
	res := image.Resource{Type: image.BrokerResource, Name: strconv.Itoa(int(id))}
	for _, key := range append([]string{diskRateKey}, rateKeys...) {
		if now := e.Image.Configs.Of(res)[key]; balance.Commands.OwnsRate(now) || balance.Controller.OwnsRate(now) {
			e.setConfig(d, res, key, "")
		}
	}
}

// LowerRate returns a rate of a broker that is below `limit` and is not the balancer's; "" if there is none.
func LowerRate(img *image.Image, broker int32, limit int64) (key, value string) {
	own := img.Configs.Of(image.Resource{Type: image.BrokerResource, Name: strconv.Itoa(int(broker))})
	for _, key := range rateKeys {
		value := cmp.Or(own[key], img.Configs.Of(image.Resource{Type: image.BrokerResource})[key])
		if rate, err := strconv.ParseInt(value, 10, 64); err == nil && rate < limit && !balance.Controller.OwnsRate(value) {
			return key, value
		}
	}
	return "", ""
}

// setConfig adds a record if the value changes. An empty value removes the key.
func (e *Env) setConfig(d *Decision, res image.Resource, key, value string) {
	if e.Image.Configs.Of(res)[key] == value {
		return
	}
	r := &records.ConfigRecord{ResourceType: res.Type, ResourceName: res.Name, Name: key}
	if value != "" {
		r.Value = &value
	}
	d.add(r, 0)
}

// BalancerThrottles returns the topics that have throttles of the automatic balancer, and whether any topic or broker has one.
func BalancerThrottles(img *image.Image) (topics []string, found bool) {
	img.Configs.EachOf(image.TopicResource, func(name string, values map[string]string) {
		if len(balance.Controller.Entries(values[leadersKey]))+len(balance.Controller.Entries(values[followersKey])) > 0 {
			topics, found = append(topics, name), true
		}
	})
	img.Configs.EachOf(image.BrokerResource, func(_ string, values map[string]string) {
		found = found || slices.ContainsFunc(rateKeys, func(key string) bool { return balance.Controller.OwnsRate(values[key]) })
	})
	return topics, found
}

// BalancerPartitions returns the partitions of a topic whose moves the automatic balancer has started. Its throttles are its only memory.
func BalancerPartitions(img *image.Image, topic string) []int32 {
	return slices.Sorted(maps.Keys(balance.Controller.Brokers(img.Configs.Topic(topic)[followersKey])))
}

// RunningMove describes the reassignment of a partition, without its bytes.
func RunningMove(tp ids.TopicPartition, p *image.Partition) balance.Move {
	without := func(others []ids.NodeID) []int32 {
		return slices.DeleteFunc(brokerIDs(p.Replicas), func(id int32) bool { return slices.Contains(others, ids.NodeID(id)) })
	}
	return balance.Move{Topic: tp.Topic, Partition: tp.Partition, From: without(p.Adding), To: without(p.Removing)}
}
