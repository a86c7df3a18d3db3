package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func outputOfLine(line string) (string, error) {
	var out strings.Builder
	root := newRootCommand()
	root.SetArgs(strings.Fields(line))
	root.SetOut(&out)
	command.AddCobraCommands(root)
	err := root.Execute()
	return out.String(), err
}

func TestHelpBeginsWithPurposeAndExamples(t *testing.T) {
	const maxDescriptionLines = 16 // enough for a table of columns
	for _, cmd := range withSubcommands(newRootCommand()) {
		path := strings.TrimPrefix(cmd.CommandPath(), "gregor")
		brief, err := outputOfLine(path + " --help")
		rest, ok := strings.CutPrefix(brief, cmd.Short+".\n\nExamples:\n"+cmd.Example+"\n")
		if err != nil || !ok || strings.Contains(rest, "Examples:") || strings.Contains(rest, "[=true") {
			t.Errorf("gregor%s --help: %v\n%s", path, err, brief)
		}
		description, _, _ := strings.Cut(rest, "Usage:")
		if cmd.Runnable() && strings.Count(strings.TrimSpace(description), "\n") >= maxDescriptionLines {
			t.Errorf("gregor%s --help is too long: move the details to a second paragraph", path)
		}
		long := strings.TrimSpace(strings.TrimPrefix(cmd.Long, cmd.Short+"."))
		if full, err := outputOfLine("help" + path); err != nil || !strings.Contains(full, long) {
			t.Errorf("gregor help%s lacks the details: %v\n%s", path, err, full)
		}
		if !strings.Contains(brief, long) && !strings.Contains(brief, "'gregor help"+path+"'") {
			t.Errorf("gregor%s --help does not say where the details are", path)
		}
	}
}

func TestCommandsAreInSmallGroups(t *testing.T) {
	const maxSize = 8
	sizes := map[string]int{}
	for _, cmd := range newRootCommand().Commands() {
		sizes[cmd.GroupID]++
		if cmd.Runnable() && (cmd.GroupID == "" || sizes[cmd.GroupID] > maxSize) {
			t.Errorf("%s needs a group with at most %d commands", cmd.Name(), maxSize)
		}
	}
}

func TestCommandsOfOtherToolsNameTheEquivalent(t *testing.T) {
	hints := map[string]string{
		"cluster health --watch":          "'gregor doctor'",
		"help cluster health":             "'gregor doctor'",
		"cluster uncordon 4":              "'gregor logdir uncordon'",
		"topic consume orders -n 1":       "'gregor consume'",
		"group seek billing --to start":   "'gregor group reset'",
		"queue seek senders":              "'gregor share reset'",
		"topic create orders -p 31415":    "--partitions",
		"consume orders -p 0":             "--partition",
		"topic list -p 31415":             "",
		"topic alter t --partitions 4":    "'gregor topic add-partitions', 'gregor topic set-replicas' or 'gregor config set'",
		"topic add-partitions t --num 2":  "--to with the new total",
		"topic create orders -c a=b":      "--config",
		"topic list -X brokers=x":         "--bootstrap-server for brokers, and --command-config for other properties",
		"topic describe orders -a":        "no flag for partitions and overrides, or 'gregor config show topic TOPIC --all' for all settings",
		"produce orders -z lz4":           "--compression",
		"consume orders -o start":         "--from for an offset",
		"user create ann --password x":    "--password-file or standard input",
		"profile list":                    "'gregor help profiles'",
		"group offset-delete g -t t":      "'kafka-consumer-groups.sh --delete-offsets --group GROUP --topic TOPIC' (see 'gregor help scripts')",
		"topic --list":                    "'gregor topic list'",
		"topic list --brokers=x":          "--bootstrap-server",
		"topic create orders -r 3":        "--replicas",
		"consume orders --from-beginning": "--from earliest",
		"consume --topic orders":          "'gregor consume TOPIC...'",
		"topic list --from-beginning":     "",
	}
	root := newRootCommand()
	for own, others := range command.Equivalents {
		if _, rest, err := root.Find(strings.Fields(strings.TrimPrefix(own, "help "))); err != nil || len(rest) > 0 {
			t.Errorf("there is no command %q", own)
		}
		for _, line := range others {
			hints[line] = "'gregor " + own + "'"
		}
	}
	for line, want := range hints {
		_, err := outputOfLine(line)
		if _, isUsage := errors.AsType[human.UsageError](err); !isUsage {
			t.Errorf("gregor %s: got %v, want a usage error", line, err)
		} else if _, hint, _ := strings.Cut(err.Error(), "; use "); hint != want {
			t.Errorf("gregor %s: got %v, want the hint %q", line, err, want)
		}
	}
}

func TestQueueIsAnAliasOfShare(t *testing.T) {
	if found, _, err := newRootCommand().Find([]string{"queue", "list"}); err != nil || found.CommandPath() != "gregor share list" {
		t.Errorf("found %s: %v", found.CommandPath(), err)
	}
}
