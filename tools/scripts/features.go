package scripts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/tools/admin/cluster"
)

var features = Script{name: "kafka-features", summary: "usage: kafka-features --bootstrap-server HOST:PORT {describe,upgrade,downgrade,disable,version-mapping,feature-dependencies} ...", helpSucceeds: true, run: runFeatures, options: append([]option{
	shortHelp,
	{name: "feature", arg: "name=level", repeated: true, help: "a feature to change, and its new level; disable takes the name only"},
	{name: "metadata", arg: "level", help: "deprecated: the new level of metadata.version, such as 4.3-IV0"},
	{name: "release-version", arg: "release", help: "the release whose levels all features get"},
	{name: "node-id", arg: "id", number: true, help: "describe: the node to ask"},
	{name: "unsafe", help: "downgrade also if metadata is lost"},
	{name: "dry-run", help: "only check whether the change is possible"},
}, brokersOrControllers...)}

func runFeatures(ctx context.Context, c *call) error {
	if len(c.words) != 1 || !slices.Contains([]string{"describe", "upgrade", "downgrade", "disable", "version-mapping", "feature-dependencies"}, c.words[0]) {
		return usage("Command line error: write describe, upgrade, downgrade, disable, version-mapping or feature-dependencies")
	}
	switch {
	case c.words[0] == "version-mapping":
		return printVersionMapping(c)
	case c.words[0] == "feature-dependencies" && !c.has("feature"):
		return errors.New("Command line error: argument --feature is required. Type --help for help.")
	case c.words[0] == "feature-dependencies":
		return printDependencies(c, "No feature:%[1]s with feature level %[2]d")
	}
	addresses := slices.DeleteFunc(slices.Clone(c.given), func(o string) bool { return !strings.HasPrefix(o, "bootstrap-") })
	switch len(addresses) {
	case 2:
		return fmt.Errorf("Command line error: argument --%s: not allowed with argument --%s. Type --help for help.", addresses[1], addresses[0])
	case 0:
		return errors.New("Command line error: You must specify either --bootstrap-controller or --bootstrap-server.. Type --help for help.")
	}
	cl, done, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer done()
	if c.words[0] == "describe" {
		return describeFeatures(ctx, c, cl)
	}
	return changeFeatures(ctx, c, cl, c.words[0])
}

// levelText returns a feature level as Kafka prints it. The levels of metadata.version have names; the
// levels of all other features are numbers.
func levelText(feature string, level int16) string {
	if feature != image.MetadataVersionFeature {
		return strconv.Itoa(int(level))
	}
	if v := image.MetadataVersion(level); v.Known() {
		return v.String()
	}
	return fmt.Sprintf("UNKNOWN %d", level)
}

func describeFeatures(ctx context.Context, c *call, cl kmsg.Requestor) error {
	if c.has("node-id") {
		node, err := c.openNode(ctx, cl, c.number("node-id", -1))
		if err != nil {
			return err
		}
		defer node.Close()
		cl = node.SeedBrokers()[0]
	}
	list, err := cluster.Features(ctx, cl)
	if err != nil {
		return errors.New(exception(err, ""))
	}
	for _, f := range list {
		c.printf("Feature: %-40s  SupportedMinVersion: %-15s  SupportedMaxVersion: %-15s  FinalizedVersionLevel: %-15s  Epoch: %d\n",
			f.Feature, levelText(f.Feature, f.Min), levelText(f.Feature, f.Max), levelText(f.Feature, f.Level), f.Epoch)
	}
	return nil
}

func printVersionMapping(c *call) error {
	release := image.DefaultMetadataVersion.String()
	if c.has("release-version") {
		release = c.value("release-version")
	}
	v, err := image.ParseMetadataVersion(release)
	if err != nil {
		return err
	}
	c.printf("metadata.version=%d (%s)\n", v, release)
	for _, f := range image.FeatureTable() {
		c.printf("%s=%d\n", f.Name, f.Default(v))
	}
	return nil
}

// printDependencies prints for each feature level in --feature which level of metadata.version it needs.
// The argument unknownLevel is the format of the error for a level that the feature does not have.
func printDependencies(c *call, unknownLevel string) error {
	for _, text := range c.values["feature"] {
		name, level, err := parseLevel(text)
		if err != nil {
			return err
		}
		if name == image.MetadataVersionFeature {
			if !image.MetadataVersion(level).Known() {
				return fmt.Errorf("Unknown metadata.version %d", level)
			}
			c.printf("%s=%d (%s) has no dependencies.\n", name, level, image.MetadataVersion(level))
			continue
		}
		f, known := image.FeatureByName(name)
		if !known {
			return fmt.Errorf("Unknown feature: %s", name)
		}
		i := slices.IndexFunc(f.Levels, func(l image.FeatureLevel) bool { return l.Level == level })
		if i < 0 {
			return fmt.Errorf(unknownLevel, name, level)
		}
		if needs := f.Levels[i].NeedsMetadataVersion; needs > image.MinMetadataVersion {
			c.printf("%s=%d requires:\n    %s=%d (%s)\n", name, level, image.MetadataVersionFeature, needs, needs)
		} else {
			c.printf("%s=%d has no dependencies.\n", name, level)
		}
	}
	return nil
}

// parseLevel parses a value of --feature, such as share.version=1.
func parseLevel(text string) (name string, level int16, err error) {
	name, number, found := strings.Cut(text, "=")
	if !found {
		return "", 0, fmt.Errorf("Can't parse feature=level string %s: equals sign not found.", text)
	}
	n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("Can't parse feature=level string %s: unable to parse %s as a short.", text, strings.TrimSpace(number))
	}
	return strings.TrimSpace(name), int16(n), nil
}

// wantedLevels returns the feature levels that the options specify.
func wantedLevels(c *call, verb string) (map[string]int16, error) {
	levels := map[string]int16{}
	if c.has("release-version") || c.has("metadata") {
		if c.has("release-version") && c.count("metadata", "feature") > 0 {
			return nil, errors.New("Can not specify `release-version` with other feature flags.")
		}
		v, err := image.ParseMetadataVersion(c.value("release-version") + c.value("metadata"))
		if err != nil {
			return nil, err
		}
		levels[image.MetadataVersionFeature] = int16(v)
		for _, f := range image.FeatureTable() {
			if level := f.Default(v); c.has("release-version") && (verb != "upgrade" || level > 0) {
				levels[f.Name] = level
			}
		}
	}
	for _, text := range c.values["feature"] {
		if verb == "disable" {
			levels[text] = 0
			continue
		}
		name, level, err := parseLevel(text)
		if err != nil {
			return nil, err
		}
		levels[name] = level
	}
	if len(levels) == 0 {
		return nil, fmt.Errorf("You must specify at least one feature to %s", verb)
	}
	return levels, nil
}

func changeFeatures(ctx context.Context, c *call, cl kmsg.Requestor, verb string) error {
	levels, err := wantedLevels(c, verb)
	if err != nil {
		return err
	}
	how := cluster.Upgrade
	switch {
	case verb != "upgrade" && c.has("unsafe"):
		how = cluster.UnsafeDowngrade
	case verb != "upgrade":
		how = cluster.SafeDowngrade
	}
	err = cluster.UpdateFeatures(ctx, cl, levels, how, c.has("dry-run"))
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		what, done := fmt.Sprintf("%s %s to %d", verb, name, levels[name]), fmt.Sprintf("%sd to %d.", verb, levels[name])
		if verb == "disable" {
			what, done = "disable "+name, "disabled."
		}
		switch {
		case err != nil && c.has("dry-run"):
			c.printf("Can not %s. %s\n", what, explain(err, ""))
		case err != nil:
			c.printf("Could not %s. %s\n", what, explain(err, ""))
		case c.has("dry-run"):
			c.printf("%s can be %s\n", name, done)
		default:
			c.printf("%s was %s\n", name, done)
		}
	}
	if err != nil {
		return fmt.Errorf("%d out of %d operation(s) failed.", len(levels), len(levels))
	}
	return nil
}
