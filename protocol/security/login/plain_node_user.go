package login

import (
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// PlainNodeUser returns the name with which a node logs in to controllers, or "" if that login does not use PLAIN.
func PlainNodeUser(v *configs.Values) string {
	listeners := v.List(prop.ControllerListenerNames)
	if len(listeners) == 0 || v.String(prop.SASLMechanismControllerProtocol) != sasl.Plain {
		return ""
	}
	m, _, _ := scope{values: v, listener: listeners[0], mechanism: sasl.Plain}.findModule() // Builder.Client reports the error
	return m.Options["username"]
}
