package logdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// cordonLimit is the time for which the command waits until the broker reports the change.
const cordonLimit = 30 * time.Second

// cordoning is one run of gregor logdir cordon or uncordon.
type cordoning struct {
	cordons bool
	dryRun  bool
	broker  int32
	dirs    []string // none: all
}

func newCordonCommand(o *client.Options, cordons bool) *cobra.Command {
	c, verb, short := cordoning{cordons: cordons}, "uncordon", "Let log directories get new replicas again"
	if cordons {
		verb, short = "cordon", "Keep new replicas out of log directories"
	}
	cmd := &cobra.Command{
		Use: verb + " [DIRECTORY...] --broker ID", Short: short,
		Long:    short + ": the named ones, or all of the broker.\nIt changes the broker's cordoned.log.dirs, and moves no replica.",
		Example: "  gregor logdir " + verb + " /mnt/disk2/gregor --broker 3 -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("broker") {
				return command.Usage("name the broker with --broker ('gregor logdir list' shows them)")
			}
			c.dirs, c.dryRun = args, command.DryRun(cmd)
			return client.Show(cmd, o, client.Destructive(cmd, o, "", c.run), func(t io.Writer, dirs []Dir) {
				if printDirs(t, dirs); c.dryRun {
					fmt.Fprintln(t, "This would be the new state. Nothing was changed.")
				}
			})
		},
	}
	cmd.Flags().Int32Var(&c.broker, "broker", 0, "`id` of the broker")
	return command.Acts(cmd)
}

func (c *cordoning) run(ctx context.Context, cl *kgo.Client) ([]Dir, error) {
	dirs, err := Describe(ctx, cl, []int32{c.broker}, nil)
	if err != nil {
		return nil, err
	}
	of, key := config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(c.broker))}, prop.CordonedLogDirs.Name()
	entries, err := config.Describe(ctx, cl, of, true)
	if err != nil {
		return nil, err
	}
	values, inFile := map[string]string{}, false
	for _, e := range entries {
		if e.Value != nil {
			values[e.Key] = *e.Value
		}
		inFile = inFile || e.Key == key && slices.ContainsFunc(e.Synonyms, func(s config.Synonym) bool { return s.Source == "STATIC_BROKER_CONFIG" })
	}
	cordoned, err := c.newList(split(cmp.Or(values[prop.LogDirs.Name()], values[prop.LogDir.Name()])), split(values[key]))
	switch {
	case err != nil:
	case len(cordoned) == 0 && !inFile:
		err = config.Alter(ctx, cl, of, nil, []string{key}, c.dryRun)
	default:
		err = config.Alter(ctx, cl, of, map[string]string{key: strings.Join(cordoned, ",")}, nil, c.dryRun)
	}
	if err != nil {
		return nil, err
	}
	if !c.dryRun {
		return c.wait(ctx, cl, cordoned)
	}
	for i, d := range dirs {
		dirs[i].Cordoned = isAmong(cordoned, d.Path)
	}
	return dirs, nil
}

func split(list string) (out []string) {
	for s := range strings.SplitSeq(list, ",") {
		if s = strings.TrimSpace(s); s != "" {
			out = append(out, s)
		}
	}
	return out
}

// isEntry reports whether an entry of log.dirs or cordoned.log.dirs names a directory. Brokers report absolute paths,
// but an entry may be relative.
func isEntry(entry, dir string) bool {
	entry, dir = path.Clean(entry), path.Clean(dir)
	return entry == "*" || entry == dir || !path.IsAbs(entry) && strings.HasSuffix(dir, "/"+entry)
}

func isAmong(entries []string, dir string) bool {
	return slices.ContainsFunc(entries, func(entry string) bool { return isEntry(entry, dir) })
}

// newList returns the new value of cordoned.log.dirs, in the spelling of log.dirs.
func (c *cordoning) newList(all, cordoned []string) ([]string, error) {
	switch {
	case len(c.dirs) == 0 && c.cordons:
		return []string{"*"}, nil
	case len(c.dirs) == 0:
		return nil, nil
	}
	named := map[string]bool{}
	for _, dir := range c.dirs {
		i := slices.IndexFunc(all, func(entry string) bool { return isEntry(entry, dir) })
		if i < 0 {
			return nil, fmt.Errorf("broker %d has no log directory %s; it has %s", c.broker, command.Text(dir), command.Text(strings.Join(all, ", ")))
		}
		named[all[i]] = true
	}
	everything := slices.Contains(cordoned, "*")
	if everything && c.cordons {
		return cordoned, nil
	}
	return slices.DeleteFunc(all, func(entry string) bool {
		if named[entry] {
			return !c.cordons
		}
		return !everything && !slices.Contains(cordoned, entry)
	}), nil
}

// wait returns the directories when the broker reports the new state for all that have not failed.
func (c *cordoning) wait(ctx context.Context, cl *kgo.Client, cordoned []string) ([]Dir, error) {
	differs := func(d Dir) bool {
		return d.Err == nil && d.Cordoned != isAmong(cordoned, d.Path)
	}
	for end := time.Now().Add(cordonLimit); ; {
		dirs, err := describeBroker(ctx, cl, c.broker, nil, nil)
		switch {
		case err != nil:
			return nil, fmt.Errorf("cordoned.log.dirs is changed, but broker %d does not confirm it: %w", c.broker, err)
		case !slices.ContainsFunc(dirs, differs):
			return dirs, nil
		case time.Now().After(end):
			return dirs, errors.New("cordoned.log.dirs is changed, but the broker does not apply it; check metadata.version with 'gregor cluster features'")
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}
