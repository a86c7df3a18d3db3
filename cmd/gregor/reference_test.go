package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorbroker/gregor/tests/rig/recorded"
)

// withSubcommands returns a command and all commands below it.
func withSubcommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		all = append(all, withSubcommands(sub)...)
	}
	return all
}

func TestReferenceOfCommands(t *testing.T) {
	t.Setenv("GREGOR_PROFILE", "")
	root := newRootCommand()
	client, _, err := root.Find([]string{"topic"})
	if err != nil {
		t.Fatal(err)
	}
	r := commandReference{common: client.PersistentFlags()}
	index, body := recorded.Header("command", "purpose")+recorded.Row("[`gregor`](#gregor)", "Run a development node"), ""
	for _, group := range root.Groups() {
		title := strings.TrimSuffix(group.Title, ":")
		body += "\n## " + title + "\n"
		if group == root.Groups()[0] {
			body += r.section(root)
		}
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID {
				index += recorded.Row(fmt.Sprintf("[`%s`](#gregor-%s)", cmd.CommandPath(), cmd.Name()), cmd.Short)
				for _, c := range withSubcommands(cmd) {
					body += r.section(c)
				}
			}
		}
	}
	var titles []string
	for _, topic := range root.Commands() {
		if topic.IsAdditionalHelpTopicCommand() {
			titles, body = append(titles, topic.Short), body+"\n## "+topic.Short+"\n"+markdown(topic.Long)+shell(topic.Example)
		}
	}
	page := "# Commands\n`gregor help COMMAND` prints the same as this page. `source <(gregor completion bash)` completes commands, profiles and the names of topics.\n\n" +
		index + "\n" + recorded.Links(append([]string{"Client flags"}, titles...)...) + "\n\n## Client flags\nThe commands that connect to a cluster have these flags.\n" +
		flagTable(r.common, func(*pflag.Flag) bool { return true }) + body
	recorded.Page(t, "commands.md", "the help texts in tools/cli", page)
}

// commandReference writes the sections of commands. They leave out the flags that all clients have.
type commandReference struct{ common *pflag.FlagSet }

func (r commandReference) section(cmd *cobra.Command) string {
	heading := "\n### "
	if cmd.HasParent() && cmd.Parent().HasParent() {
		heading = "\n#### "
	}
	text := heading + cmd.CommandPath() + "\n"
	hasOwnFlags := cmd.LocalNonPersistentFlags().HasAvailableFlags()
	if cmd.HasParent() && cmd.HasSubCommands() && !hasOwnFlags { // the subcommands have the flags and the examples
		return text + markdown(cmp.Or(cmd.Long, cmd.Short+"."))
	}
	brokers := cmd.Flag("bootstrap-server")
	isClient := brokers != nil && !brokers.Hidden
	cmd.DisableFlagsInUseLine = true
	usage := cmd.UseLine()
	if isClient {
		usage += " [client flags]"
	}
	if usage != cmd.CommandPath() {
		text += "`" + usage + "`\n\n"
	}
	flags := cmd.LocalFlags()
	flags.AddFlagSet(cmd.InheritedFlags())
	return text + markdown(cmp.Or(cmd.Long, cmd.Short+".")) +
		flagTable(flags, func(f *pflag.Flag) bool { return !isClient || r.common.Lookup(f.Name) == nil }) + shell(cmd.Example)
}

func flagTable(flags *pflag.FlagSet, show func(*pflag.Flag) bool) string {
	rows := ""
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || !show(f) {
			return
		}
		value, meaning := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if meaning = recorded.Text(meaning); !slices.Contains([]string{"", "[]", "false", "0"}, f.DefValue) && !strings.Contains(meaning, "(default") {
			meaning += " (default `" + f.DefValue + "`)"
		}
		rows += recorded.Row("`"+name+"`", meaning)
	})
	if rows == "" {
		return ""
	}
	return "\n" + recorded.Header("flag", "meaning") + rows
}

// markdown converts a help text. Its indented lines are tables, which become code blocks.
func markdown(help string) (text string) {
	inTable := false
	for line := range strings.SplitSeq(help+"\n", "\n") {
		if indented := strings.HasPrefix(line, "  "); indented != inTable {
			text, inTable = text+"```\n", indented
		}
		if inTable {
			text += line[2:] + "\n"
		} else {
			text += recorded.Text(line) + "\n"
		}
	}
	return strings.TrimSuffix(text, "\n")
}

func shell(example string) string {
	return "\n```sh\n" + strings.ReplaceAll("\n"+example, "\n  ", "\n")[1:] + "\n```\n"
}
