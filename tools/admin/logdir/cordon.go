package logdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

// cordonLimit is the time for which the command waits until the broker reports the change.
const cordonLimit = 30 * time.Second

// consequencesLimit keeps a broker that hangs from delaying a cordon for long.
const consequencesLimit = 5 * time.Second

// Cordoning keeps new replicas out of log directories, or lets them in again.
type Cordoning struct {
	Cordons bool
	DryRun  bool
	Broker  int32
	Rack    string   // if set, all its brokers instead of Broker
	Dirs    []string // none: all
}

// Consequences returns what the cordon of whole brokers prevents. Run reports the errors of the cluster.
func (c *Cordoning) Consequences(ctx context.Context, cl *kgo.Client) consequence.List {
	if !c.Cordons || len(c.Dirs) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, consequencesLimit)
	defer cancel()
	list, _ := (&moves.Job{Drain: []int32{c.Broker}, Rack: c.Rack}).Consequences(ctx, cl)
	return list
}

// Run returns the directories in their new state. In a rack, a broker that fails does not stop the others.
func (c *Cordoning) Run(ctx context.Context, cl *kgo.Client) ([]Dir, error) {
	if c.Rack == "" {
		return c.runOnBroker(ctx, cl)
	}
	registry, err := moves.ReadRegistry(ctx, cl)
	if err != nil {
		return nil, err
	}
	brokers := registry.InRack(c.Rack)
	if brokers == nil {
		return nil, registry.UnknownRack(c.Rack)
	}
	dirs, errs := make([][]Dir, len(brokers)), make([]error, len(brokers))
	parallel.For(len(brokers), len(brokers), func(i int) {
		one := *c
		one.Broker = brokers[i]
		dirs[i], errs[i] = one.runOnBroker(ctx, cl)
	})
	return slices.Concat(dirs...), errors.Join(errs...)
}

func (c *Cordoning) runOnBroker(ctx context.Context, cl *kgo.Client) ([]Dir, error) {
	dirs, err := Describe(ctx, cl, []int32{c.Broker}, nil)
	if err != nil {
		return nil, err
	}
	of, key := config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(c.Broker))}, prop.CordonedLogDirs.Name()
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
		err = config.Alter(ctx, cl, of, nil, []string{key}, c.DryRun)
	default:
		err = config.Alter(ctx, cl, of, map[string]string{key: strings.Join(cordoned, ",")}, nil, c.DryRun)
	}
	if err != nil {
		return nil, err
	}
	if !c.DryRun {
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
	entry, dir = cleanLike(dir, entry), cleanLike(dir, dir)
	return entry == "*" || entry == dir || !path.IsAbs(entry) && strings.HasSuffix(dir, "/"+entry)
}

// cleanLike cleans a path by the rules of the broker that has reported dir, which may run on another system.
func cleanLike(dir, name string) string {
	if isWindows := !path.IsAbs(dir); isWindows {
		name = strings.ToLower(strings.ReplaceAll(name, `\`, "/"))
	}
	return path.Clean(name)
}

func isAmong(entries []string, dir string) bool {
	return slices.ContainsFunc(entries, func(entry string) bool { return isEntry(entry, dir) })
}

// newList returns the new value of cordoned.log.dirs, in the spelling of log.dirs.
func (c *Cordoning) newList(all, cordoned []string) ([]string, error) {
	switch {
	case len(c.Dirs) == 0 && c.Cordons:
		return []string{"*"}, nil
	case len(c.Dirs) == 0:
		return nil, nil
	}
	named := map[string]bool{}
	for _, dir := range c.Dirs {
		i := slices.IndexFunc(all, func(entry string) bool { return isEntry(entry, dir) })
		if i < 0 {
			return nil, fmt.Errorf("broker %d has no log directory %s; it has %s", c.Broker, human.Text(dir), human.Text(strings.Join(all, ", ")))
		}
		named[all[i]] = true
	}
	everything := slices.Contains(cordoned, "*")
	if everything && c.Cordons {
		return cordoned, nil
	}
	return slices.DeleteFunc(all, func(entry string) bool {
		if named[entry] {
			return !c.Cordons
		}
		return !everything && !slices.Contains(cordoned, entry)
	}), nil
}

// wait returns the directories when the broker reports the new state for all that have not failed.
func (c *Cordoning) wait(ctx context.Context, cl *kgo.Client, cordoned []string) ([]Dir, error) {
	differs := func(d Dir) bool {
		return d.Err == nil && d.Cordoned != isAmong(cordoned, d.Path)
	}
	for end := time.Now().Add(cordonLimit); ; {
		dirs, err := describeBroker(ctx, cl, c.Broker, nil, nil, extensions.StraysTag.Ask)
		switch {
		case err != nil:
			return nil, fmt.Errorf("cordoned.log.dirs is changed, but broker %d does not confirm it: %w", c.Broker, err)
		case !slices.ContainsFunc(dirs, differs):
			return dirs, nil
		case time.Now().After(end):
			return dirs, errors.New("cordoned.log.dirs is changed, but the broker does not apply it; check metadata.version with 'gregor cluster features'")
		}
		sleep.For(ctx, 50*time.Millisecond) // if ctx ends, the next request has the error
	}
}
