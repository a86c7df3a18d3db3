package scripts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/group"
)

var groups = Script{name: "kafka-groups", summary: "This tool helps to list groups of all types.", usageOnBadOption: true, run: runGroups, options: append([]option{
	{name: "list", help: "list the groups"},
	{name: "group-type", arg: "type", help: "only groups of this type: classic, consumer, share or streams"},
	{name: "protocol", arg: "protocol", help: "only groups with this protocol type"},
	{name: "consumer", help: "only groups of consumers, of the types classic and consumer"},
	{name: "share", help: "only share groups"},
	{name: "streams", help: "only streams groups"},
}, connection...)}

func checkGroups(c *call) error {
	switch {
	case !c.has("bootstrap-server"):
		return usage("Missing required option(s) [bootstrap-server]")
	case !c.has("list"):
		return usage("Command must include exactly one action: --list.")
	case c.has("group-type") && !matches([]string{"classic", "consumer", "share", "streams"}, c.value("group-type")):
		return errors.New("--group-type must be a valid group type.")
	}
	return cmp.Or(c.exclude("consumer", "group-type", "protocol", "share", "streams"), c.exclude("share", "group-type", "protocol", "streams"),
		c.exclude("streams", "group-type", "protocol"))
}

func runGroups(ctx context.Context, c *call) error {
	if err := checkGroups(c); err != nil {
		return err
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	found, err := group.List(ctx, cl)
	found = slices.DeleteFunc(found, func(g group.Listed) bool {
		return c.has("group-type") && !strings.EqualFold(g.Type, c.value("group-type")) || c.has("protocol") && g.Protocol != c.value("protocol") ||
			c.has("consumer") && g.Protocol != "consumer" && g.Protocol != "" && g.Type != "consumer" ||
			c.has("share") && g.Type != "share" || c.has("streams") && g.Type != "streams"
	})
	width := 20
	for _, g := range found {
		width = max(width, len(c.text(g.Group)), len(c.text(g.Protocol)))
	}
	if err == nil || len(found) > 0 {
		c.printf("%-*s %-*s %-*s\n", width, "GROUP", width, "TYPE", width, "PROTOCOL")
	}
	for _, g := range found {
		c.printf("%-*s %-*s %-*s \n", width, g.Group, width, capitalized(g.Type), width, g.Protocol)
	}
	for _, err := range each(inJava(err)) {
		c.failf("Error while executing groups command : %s\n", err.Error())
	}
	return nil
}

func capitalized(word string) string {
	if word == "" {
		return ""
	}
	return strings.ToUpper(word[:1]) + word[1:]
}
