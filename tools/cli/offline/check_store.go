package offline

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// storeCheck has the flags with which gregor check verifies remote storage.
type storeCheck struct {
	cli.Options
	store  string
	topics []string
	deep   bool
}

func (s *storeCheck) register(cmd *cobra.Command) {
	s.Register(cmd)
	cmd.Flags().StringVar(&s.store, "store", "", tiered.StoreHelp)
	cmd.Flags().StringSliceVar(&s.topics, "topic", nil, "with --store: `topics` to verify, comma separated (default: all)")
	cmd.Flags().BoolVar(&s.deep, "deep", false, "with --store: download all objects, and verify every batch")
}

func (s *storeCheck) run(cmd *cobra.Command) error {
	if slices.Contains(s.topics, "") {
		return human.Usage("the name of a topic is empty")
	}
	store, err := tiered.OpenStore(s.store)
	if err != nil {
		return UncheckedError{err}
	}
	defer store.Close()
	ctx, stop := command.UntilSignal(cmd.Context())
	defer stop()
	bar := command.NewProgress(os.Stderr, "verifying", progressbar.OptionShowBytes(true))
	c := tiered.Checker{Store: store, Topics: slices.Compact(slices.Sorted(slices.Values(s.topics))), Deep: s.deep,
		Progress: func(bytes, total int64) { bar.SetTotal(total); bar.Add(bytes) }}
	err = s.Run(func(cl *kgo.Client) error { return c.Check(ctx, cl) })
	bar.End()
	if errors.As(err, new(human.UsageError)) {
		return err
	} else if err != nil {
		err = errors.New(cli.WithFixes(ctx, "check", err))
	}
	r := &checkReport{out: cmd.OutOrStdout(), json: s.JSON()}
	r.printStore(&c, err == nil)
	if err = errors.Join(err, r.err); c.Totals.Damaged > 0 {
		return errors.Join(err, errors.New("remote storage is damaged"))
	} else if err != nil {
		return UncheckedError{err}
	}
	return nil
}

// printStore prints the findings, and the totals of a complete check.
func (r *checkReport) printStore(c *tiered.Checker, complete bool) {
	for _, f := range c.Findings {
		if r.json {
			r.encode(f)
		} else {
			r.print(f.String())
		}
	}
	t, verdict, depth := c.Totals, "nothing is wrong", "no batch read"
	if t.Damaged+t.Orphans > 0 {
		verdict = fmt.Sprintf("%s, %s", human.Count(t.Damaged, "place is damaged", "places are damaged"), human.Count(t.Orphans, "orphan", "orphans"))
	}
	if c.Deep {
		depth = "every batch read"
	}
	switch {
	case !complete:
	case r.json:
		r.encode(t)
	default:
		r.print(fmt.Sprintf("%s; %d partitions, %d remote segments, %d bytes; %s", verdict, t.Partitions, t.Segments, t.Bytes, depth))
	}
}
