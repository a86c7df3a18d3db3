package cli

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

func (f *mirrorFlags) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status [TOPIC...]", Short: "Show replication lag and errors for each mirrored topic",
		Long: `Asks the destination for the mirror's last report, which is up to 5 s old. LAG counts offsets. BEHIND is the
time since the source had nothing that the copy does not have, and OFFSETS the age of the offsets of groups and
queues. The exit code is 1 if a state is other than copying, moved or orphaned, or if there is no copy.
  copying         the copy follows its source
  moved           you have promoted the topic
  orphaned        the source has deleted the topic
  behind          the records are more than 5 minutes old, or an error lasts
  offsets-behind  the offsets of groups are missing, or more than 5 minutes old
  stopped         the logs differ, the copy may have missed a tombstone, a permission is missing,
                  or the source has lost all copied topics
  blocked         the topic has no copy
  split           the topic has moved, but the old one has got LAG more records. If the old cluster
                  is gone, stop the mirror and delete the group gregor-mirror
  silent, closed  no mirror has reported for 30 s, or none ever has
  switching       a promotion or demotion is not finished`,
		Example: "  gregor mirror status -p standby\n  gregor mirror status orders -o json",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.Run(func(cl *kgo.Client) error {
				list, err := mirror.Status(cmd.Context(), cl, names...)
				if err != nil {
					return err
				}
				return showMirrorResult(cmd, f.JSON(), list, checkMirrorStatus(list, names), "TOPIC\tSTATE\tLAG\tBEHIND\tOFFSETS", func(t mirror.TopicStatus) string {
					return fmt.Sprintf("%s\t%s\t%s\t%s\t%s", human.Text(t.Topic), t.State, human.Dash(t.LagRecords), ageCell(t.LagSeconds), ageCell(t.OffsetsAgeSeconds))
				}, mirrorProblemsOf(list))
			})
		},
	}
}

func ageCell(seconds float64) string {
	if seconds < 0 {
		return "-"
	}
	d := time.Duration(seconds * float64(time.Second))
	if d >= time.Minute {
		return d.Round(time.Second).String()
	}
	return fmt.Sprintf("%.1fs", seconds)
}

// mirrorProblemsOf has one line for each text, because a dead broker or mirror holds up all topics.
func mirrorProblemsOf(list []mirror.TopicStatus) *mirrorNotes {
	var texts []string
	topics, after := map[string][]string{}, &mirrorNotes{}
	for _, t := range list {
		if t.Problem != "" && topics[t.Problem] == nil {
			texts = append(texts, t.Problem)
		}
		topics[t.Problem] = append(topics[t.Problem], t.Topic)
	}
	for _, text := range texts {
		subject := topics[text][0]
		if more := len(topics[text]) - 1; more > 0 {
			subject += fmt.Sprintf(" and %d more", more)
		}
		after.add(subject + ": " + text)
	}
	for _, t := range list {
		if gap := t.Gap(); gap != "" {
			after.add(t.Topic + ": " + gap)
		}
	}
	for _, t := range list {
		if line := "The offsets of groups wait: " + t.OffsetsProblem; t.OffsetsProblem != "" && !slices.Contains(after.lines, line) {
			after.add(line)
		}
	}
	return after
}

func checkMirrorStatus(list []mirror.TopicStatus, names []string) error {
	for _, name := range names {
		if !slices.ContainsFunc(list, func(t mirror.TopicStatus) bool { return t.Topic == name }) {
			return fmt.Errorf("%q is not a closed copy", name)
		}
	}
	if len(list) == 0 {
		return errors.New("this cluster has no mirrored topics; 'gregor mirror run' creates them, " +
			"and promoted topics are not listed")
	}
	stuck := 0
	for _, t := range list {
		if t.NeedsAction() {
			stuck++
		}
	}
	if stuck > 0 {
		return fmt.Errorf("%s not follow the source", human.Count(stuck, "topic does", "topics do"))
	}
	return nil
}
