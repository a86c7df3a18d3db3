package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

// storage implements the subcommands of kafka-storage that are not commands of gregor. For the other
// subcommands, see OwnCommand.
var storage = Script{name: "kafka-storage", summary: "usage: kafka-storage {info,format,version-mapping,feature-dependencies,random-uuid} ...", helpSucceeds: true, run: runStorage, options: []option{
	shortHelp,
	{name: "config", arg: "file", help: "info: the node's server.properties"},
	{name: "c", arg: "file", help: "the same"},
	{name: "release-version", arg: "release", help: "version-mapping: the release"},
	{name: "r", arg: "release", help: "the same"},
	{name: "feature", arg: "name=level", repeated: true, help: "feature-dependencies: a feature and its level"},
	{name: "f", arg: "name=level", repeated: true, help: "the same"},
}}

func runStorage(_ context.Context, c *call) error {
	c.joinAliases(renamed{"r", "release-version"}, renamed{"f", "feature"}, renamed{"c", "config"})
	file := c.value("config")
	switch {
	case len(c.words) == 1 && c.words[0] == "version-mapping":
		return printVersionMapping(c)
	case len(c.words) == 1 && c.words[0] == "feature-dependencies" && c.has("feature"):
		return printDependencies(c, "Feature level %[2]d is not supported for feature %[1]s")
	case len(c.words) == 1 && c.words[0] == "info" && file != "":
		return printDirectories(c, file)
	}
	return usage("kafka-storage: error: write info -c FILE, format, version-mapping, feature-dependencies -f NAME=LEVEL or random-uuid")
}

// printDirectories prints the directories of a node, the content of their meta.properties, and the
// problems found.
func printDirectories(c *call, file string) error {
	p, err := properties.ReadNodeFile(file)
	if err != nil {
		return err
	}
	var dirs, found, problems []string
	for dir := range strings.SplitSeq(cmp.Or(p["log.dirs"], p["log.dir"], "/tmp/kafka-logs")+","+p["metadata.log.dir"], ",") {
		if dir = strings.TrimSpace(dir); dir != "" {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	var first map[string]string
	for _, dir := range slices.Compact(dirs) {
		if info, err := os.Stat(dir); err != nil {
			problems = append(problems, dir+" does not exist")
			continue
		} else if !info.IsDir() {
			problems = append(problems, dir+" is not a directory")
			continue
		}
		found = append(found, dir)
		meta, err := properties.ReadFile(filepath.Join(dir, "meta.properties"))
		switch {
		case errors.Is(err, os.ErrNotExist):
			problems = append(problems, dir+" is not formatted.")
		case err != nil:
			problems = append(problems, err.Error())
		case first == nil:
			first = meta
		case first["cluster.id"] != meta["cluster.id"]:
			problems = append(problems, "Mismatched cluster IDs between storage directories.")
		case first["node.id"] != meta["node.id"]:
			problems = append(problems, "Mismatched node IDs between storage directories.")
		}
	}
	printList(c, "Found log directory:", "Found log directories:", found)
	if first != nil {
		var pairs []string
		for _, key := range slices.Sorted(maps.Keys(first)) {
			pairs = append(pairs, key+"="+first[key])
		}
		fmt.Fprintf(c.out, "Found metadata: {%s}\n\n", strings.Join(pairs, ", "))
	}
	printList(c, "Found problem:", "Found problems:", problems)
	if len(problems) > 0 {
		return errPrinted
	}
	return nil
}

func printList(c *call, one, several string, lines []string) {
	switch len(lines) {
	case 0:
		return
	case 1:
		fmt.Fprintln(c.out, one)
	default:
		fmt.Fprintln(c.out, several)
	}
	fmt.Fprintf(c.out, "  %s\n\n", strings.Join(lines, "\n  "))
}
