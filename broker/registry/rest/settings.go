package rest

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/schemas/subjects"
)

// This file has the requests below /config, /mode and /contexts.

func getConfig(c *call) (any, error) { return c.state.Config(c.subject, c.flag("defaultToGlobal")) }

func setConfig(c *call) (_ any, err error) {
	var fields map[string]json.RawMessage
	if err := c.decode(&fields); err != nil {
		return nil, err
	}
	old, _ := c.state.Config(c.subject, false) // empty if the scope has none
	c.before, c.after = withoutContracts(old), withoutContracts(fields)
	c.records, err = c.state.SetConfig(c.subject, fields)
	return fields, err
}

func deleteConfig(c *call) (old any, err error) {
	old, c.records, err = c.state.DeleteConfig(c.subject)
	c.before = withoutContracts(old)
	return old, err
}

// withoutContracts returns a configuration for the audit log. Metadata and rules may have secrets.
func withoutContracts(config any) (fields map[string]json.RawMessage) {
	_ = json.Unmarshal(subjects.Marshal(config), &fields) // it is an object
	for name, value := range fields {
		if value[0] == '{' {
			fields[name] = json.RawMessage(`"[hidden]"`)
		}
	}
	return fields
}

type modeBody struct {
	Mode string `json:"mode"`
}

func getMode(c *call) (any, error) {
	mode, err := c.state.Mode(c.subject, c.flag("defaultToGlobal"))
	return modeBody{mode}, err
}

func setMode(c *call) (any, error) {
	var body modeBody
	err := c.decode(&body)
	if body.Mode = strings.ToUpper(body.Mode); err == nil && body.Mode == subjects.Import {
		err = c.require(opAlterConfigs, "") // all subjects of a context share its ids
	}
	if err != nil {
		return nil, err
	}
	old, _ := c.state.Mode(c.subject, true) // every scope inherits one
	c.before, c.after = modeBody{old}, body
	c.records, err = c.state.SetMode(c.subject, body.Mode, c.flag("force"))
	return body, err
}

func deleteMode(c *call) (any, error) {
	old, records, err := c.state.DeleteMode(c.subject)
	c.records, c.before = records, modeBody{old}
	return c.before, err
}

func listContexts(c *call) (any, error) { return page(c, slices.Values(c.state.Contexts())) }

func deleteContext(c *call) (_ any, err error) {
	c.records, err = c.state.DeleteContext(contextPrefix(c.path["CONTEXT"]))
	return nil, err
}
