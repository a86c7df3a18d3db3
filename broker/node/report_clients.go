package node

import (
	"slices"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/sasl"
)

// maxOldLogins limits the clients of one user in a report.
const maxOldLogins = 20

// refusedClients returns the lasting refusals of both roles.
func (h *reporter) refusedClients() (all []extensions.RefusedClients) {
	for _, s := range h.n.servers() {
		all = append(all, s.Refusals().Lasting(time.Now())...)
	}
	return all
}

// oldLogins returns the connected clients that could not log in again after the rotation of their user's password.
func (h *reporter) oldLogins() (old []extensions.UsageKey) {
	perUser := map[string]int{}
	for _, s := range h.n.servers() {
		img := h.n.controller.Image()
		for l := range s.PasswordLogins() {
			if perUser[l.Client.User] < maxOldLogins && isBeingReplaced(img, l.Client.User, l.Password) {
				perUser[l.Client.User]++
				old = append(old, l.Client)
			}
		}
	}
	return old
}

// isBeingReplaced reports whether a user has a second password, and the given password is another one.
func isBeingReplaced(img *image.Image, user string, password sasl.PasswordID) bool {
	var second []sasl.PasswordID
	for mechanism := range scramNumbers {
		if c, _ := userCredential(img, mechanism, user); c.Second != nil {
			second = append(second, c.Second.PasswordID())
		}
	}
	return len(second) > 0 && !slices.Contains(second, password)
}
