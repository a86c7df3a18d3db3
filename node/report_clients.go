package node

import (
	"slices"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// maxLogins limits the clients of one user in a report.
const maxLogins = 20

// refusedClients returns the lasting refusals of both roles.
func (h *reporter) refusedClients() (all []extensions.RefusedClients) {
	for _, s := range h.n.servers() {
		all = append(all, s.Refusals().Lasting(time.Now())...)
	}
	return all
}

// passwordRole is the part that a password has in a rotation.
type passwordRole int

const (
	onlyPassword passwordRole = iota
	oldPassword
	newPassword
)

// loginsWith returns the connected clients that could not log in again if such a password were revoked.
func (h *reporter) loginsWith(role passwordRole) (clients []extensions.UsageKey) {
	perUser := map[string]int{}
	for _, s := range h.n.servers() {
		img := h.n.controller.Image()
		for l := range s.PasswordLogins() {
			if perUser[l.Client.User] < maxLogins && roleOf(img, l.Client.User, l.Password) == role {
				perUser[l.Client.User]++
				clients = append(clients, l.Client)
			}
		}
	}
	return clients
}

func roleOf(img *image.Image, user string, password sasl.PasswordID) passwordRole {
	var second []sasl.PasswordID
	for mechanism := range scramNumbers {
		if c, _ := userCredential(img, mechanism, user); c.Second != nil {
			second = append(second, c.Second.PasswordID())
		}
	}
	switch {
	case len(second) == 0:
		return onlyPassword
	case slices.Contains(second, password):
		return newPassword
	}
	return oldPassword
}
