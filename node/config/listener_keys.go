package config

import (
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// refuseListenerKeys returns an error for each invalid key of a listener that the node opens or connects to.
// As in Kafka, the keys of other listeners do not prevent the start.
func (n *Node) refuseListenerKeys() error {
	used := []string{n.InterBroker, n.ControllerNames[0]}
	for _, e := range slices.Concat(n.Listeners, n.ControllerListeners) {
		used = append(used, e.Name)
	}
	slices.Sort(used)
	var errs []error
	for _, name := range slices.Compact(used) {
		errs = append(errs, n.Values.CheckListener(name))
	}
	return errors.Join(errs...)
}

// checkUnusedListeners returns a warning for each invalid key of a listener. Load has refused those of the
// node's own listeners.
func checkUnusedListeners(v *configs.Values) (out []string) {
	for _, err := range v.InvalidListenerKeys() {
		out = append(out, err.Error()+": this node has no such listener, and cannot add one: correct or remove the key")
	}
	return out
}
