package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/distinct"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/loglevels"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// alterer implements AlterConfigs and IncrementalAlterConfigs. The broker validates its own
// configuration and its log levels, because no other node can do this. It forwards the changes to the
// controller, which validates the other resources and writes the records. Only changes of log levels
// are not forwarded.
type alterer struct {
	config   *liveconfig.Config
	check    func(*configs.Values) error // see Parts.CheckConfig
	node     ids.NodeID
	loggers  *loglevels.Levels
	forward  *forward.Client
	replicas *replica.Manager
	access   *Authorizer
	record   recordRequest // for changes of log levels
}

// Operations of IncrementalAlterConfigs.
const (
	opSet      = 0
	opUnset    = 1
	opAppend   = 2
	opSubtract = 3
)

// resourceError is the error for one resource. The zero value means success. Every error has a text, except
// an unexpected error.
type resourceError struct {
	code *kerr.Error
	text string
}

func (e resourceError) wire() (code int16, text *string) {
	if e.code == nil {
		return 0, nil
	}
	if e.code == kerr.UnknownServerError && e.text == "" {
		return e.code.Code, nil
	}
	return e.code.Code, &e.text
}

func badRequest(format string, args ...any) resourceError {
	return resourceError{kerr.InvalidRequest, fmt.Sprintf(format, args...)}
}

// change is the change of one configuration key. In an AlterConfigs request the operation is always
// opSet.
type change struct {
	name  string
	value *string
	op    int8
}

// checkShape refuses duplicate keys and null values. This applies to resources of all types. The function
// changeOf converts the entries one at a time, because a request can have 300,000 of them.
func checkShape[E any](entries []E, changeOf func(*E) change) resourceError {
	if distinct.HasDuplicates(entries, func(e *E) string { return changeOf(e).name }) {
		return badRequest("Error due to duplicate config keys")
	}
	var nulls []string
	for i := 0; i < len(entries) && len(nulls) < 100; i++ { // the message needs no more names
		if ch := changeOf(&entries[i]); ch.value == nil && ch.op != opUnset {
			nulls = append(nulls, ch.name)
		}
	}
	if len(nulls) > 0 {
		return badRequest("Null value not supported for : %s", strings.Join(nulls, ", "))
	}
	return resourceError{}
}

// checkIsThisBroker returns an error if a broker resource belongs to another broker. The name of the resource is
// the id of a broker. An empty name stands for the default of all brokers, and is allowed.
func (a *alterer) checkIsThisBroker(name string) resourceError {
	if name == "" {
		return resourceError{}
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return badRequest("Node id must be an integer, but it is: %s", name)
	}
	if ids.NodeID(id) != a.node {
		return badRequest("Unexpected broker id, expected %d, but received %s", a.node, name)
	}
	return resourceError{}
}

// present returns the current dynamic configuration of a broker resource.
func (a *alterer) present(name string) map[string]string {
	layers := a.config.Layers()
	from := layers.Broker
	if name == "" {
		from = layers.Cluster
	}
	out := make(map[string]string, len(from))
	for k, v := range from {
		out[k] = v
	}
	return out
}

// checkBroker validates the dynamic configuration that a broker resource would have after the changes.
func (a *alterer) checkBroker(name string, props map[string]string) resourceError {
	props, err := a.config.Expand(props)
	if err != nil {
		return badRequest("%s", err)
	}
	layers := a.config.Layers()
	other, now := layers.Cluster, []map[string]string{layers.Cluster, props}
	if name == "" {
		other, now = layers.Broker, []map[string]string{props, layers.Broker}
	}
	if err := configs.ValidateDynamicBroker(a.config.Static(), layers.Values, other, props, name != ""); err != nil {
		return badRequest("%s", err)
	}
	if err := a.check(a.config.Static().Overlay(now...)); err != nil {
		return badRequest("%s", err)
	}
	return resourceError{}
}

// applyChanges makes the changes in the map props, and returns this map.
func applyChanges[E any](props map[string]string, entries []E, changeOf func(*E) change) (map[string]string, resourceError) {
	for i := range entries {
		switch ch := changeOf(&entries[i]); ch.op {
		case opSet:
			props[ch.name] = *ch.value
		case opUnset:
			delete(props, ch.name)
		case opAppend, opSubtract:
			d, known := configs.Lookup(configs.Broker, ch.name)
			word := map[int8]string{opAppend: "append", opSubtract: "subtract"}[ch.op]
			if !known || d.Name != ch.name {
				return nil, resourceError{kerr.InvalidConfig, "Unknown config name: " + ch.name}
			}
			if d.Type != configs.List {
				return nil, resourceError{kerr.InvalidConfig, "Config value " + word + " is not allowed for config key: " + ch.name}
			}
			props[ch.name] = editList(d, props, *ch.value, ch.op)
		default:
			return nil, badRequest("Unknown operations type %d", ch.op)
		}
	}
	return props, resourceError{}
}

// editList returns the value of a list after opAppend or opSubtract. Elements that are
// already in the list are not appended again.
func editList(d *configs.Def, props map[string]string, value string, op int8) string {
	old, ok := props[d.Name]
	if !ok && d.Default != nil {
		old = *d.Default
	}
	var list []string
	if old != "" {
		list = strings.Split(old, ",")
	}
	count := make(map[string]int, len(list))
	for _, element := range list {
		count[element]++
	}
	gone := map[string]int{}
	for _, element := range strings.Split(value, ",") {
		switch {
		case op == opAppend && count[element] == 0:
			list = append(list, element)
			count[element]++
		case op == opSubtract && count[element] > 0:
			count[element]--
			gone[element]++
		}
	}
	list = slices.DeleteFunc(list, func(element string) bool {
		gone[element]--
		return gone[element] >= 0
	})
	return strings.Join(list, ",")
}

// resourceID names a resource within a request.
type resourceID struct {
	typ  kmsg.ConfigResourceType
	name string
}

// outcome is the result for one resource.
type outcome struct {
	code int16
	text *string
}

type outcomes map[resourceID]outcome

// alteration is an AlterConfigs or IncrementalAlterConfigs request. Q is the type of its
// resources.
type alteration[Q any] struct {
	named func(*Q) resourceID
	// judge validates a resource. If the resource is a logger, the function also changes its log levels.
	// It returns done=true if the controller has nothing to do for the resource.
	judge func(*Q, resourceID) (done bool, e resourceError)
	// ask sends resources to the controller, and blocks until the controller has answered.
	ask   func(rest []Q) (outcomes, error)
	reply func([]outcome)
}

// run validates the resources, forwards those that the controller must change, and replies in the
// order of the request. Resources that are named twice are refused.
func (x *alteration[Q]) run(all []Q) {
	count := make(map[resourceID]int, len(all))
	for i := range all {
		count[x.named(&all[i])]++
	}
	out, open := make([]outcome, len(all)), make([]int, 0, len(all))
	for i := range all {
		id := x.named(&all[i])
		done, e := true, resourceError{kerr.InvalidRequest, "Each resource must appear at most once."}
		if count[id] == 1 {
			done, e = x.judge(&all[i], id)
		}
		switch {
		case e.code != nil:
			out[i].code, out[i].text = e.wire()
		case !done:
			open = append(open, i)
		}
	}
	if len(open) == 0 {
		x.reply(out)
		return
	}
	go func() {
		x.forward(all, open, out)
		x.reply(out)
	}()
}

// forward sends the resource all[i] to the controller, for each index i in the list `open`. It stores
// the result in out[i].
func (x *alteration[Q]) forward(all []Q, open []int, out []outcome) {
	rest := make([]Q, 0, len(open))
	for _, i := range open {
		rest = append(rest, all[i])
	}
	got, err := x.ask(rest)
	for _, i := range open {
		o, answered := got[x.named(&all[i])]
		switch {
		case err != nil:
			o.code, o.text = failed(err).wire()
		case !answered:
			o.code = kerr.UnknownServerError.Code
		}
		out[i] = o
	}
}

// forwardedAs forwards a request on behalf of its client.
func forwardedAs[R kmsg.Response](a *alterer, c *conn.Call, req kmsg.Request) (R, error) {
	resp, err := a.forward.ForwardAs(context.Background(), forward.OriginOf(c), req)
	answer, ok := resp.(R)
	if err == nil && !ok {
		err = errWrongReply
	}
	return answer, err
}

// checkResource validates the type of a resource. For a broker it also calls wanted() to get the new
// configuration, and validates this configuration. The controller validates resources of other types.
// The client's permission for a broker is checked before the validation, because the validation reads
// files that the new configuration names.
func (a *alterer) checkResource(c *conn.Call, r resourceID, wanted func() (map[string]string, resourceError)) resourceError {
	switch int8(r.typ) {
	case image.TopicResource, image.ClientMetricsResource, image.GroupResource:
		return resourceError{} // the controller validates resources of these types
	case image.BrokerResource:
		if e := a.checkIsThisBroker(r.name); e.code != nil {
			return e
		}
		if client := a.access.of(c); !client.cluster(opAlterConfigs) {
			return resourceError{kerr.ClusterAuthorizationFailed, kerr.ClusterAuthorizationFailed.Description}
		}
		props, e := wanted()
		if e.code != nil {
			return e
		}
		return a.checkBroker(r.name, props)
	}
	return badRequest("Unknown resource type %d", r.typ)
}

// failed returns the result for a resource whose request could not be forwarded. The parameter err is
// the reason.
func failed(err error) resourceError {
	k := kerr.TypedErrorForCode(forward.Code(err))
	if k == nil {
		return resourceError{}
	}
	return resourceError{k, k.Description}
}

// errWrongReply means that the controller's response has the wrong type.
var errWrongReply = errors.New("the controller sent an unexpected response")
