package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tools/transfer"
)

// addMissing retries a step that adds the saved entries which the cluster lacks, and reports their number.
func (r *restorer) addMissing(ctx context.Context, what string, saved int, step func() (missing int, err error)) error {
	if saved == 0 {
		return nil
	}
	var missing int
	if err := retry(ctx, func() (err error) { missing, err = step(); return err }); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if r.Execute {
		r.note("%s: %d added, %d left as the cluster has them.", what, missing, saved-missing)
	} else {
		r.note("%s: %d to add, %d stay as the cluster has them.", what, missing, saved-missing)
	}
	return nil
}

// restoreGroupSettings gives the chosen groups their saved settings, unless they have settings in the cluster.
func (r *restorer) restoreGroupSettings(ctx context.Context, isChosen func(group string) bool) error {
	saved := maps.Clone(r.run.Groups)
	maps.DeleteFunc(saved, func(group string, settings map[string]string) bool { return len(settings) == 0 || !isChosen(group) })
	return r.addMissing(ctx, "Settings of groups", len(saved), func() (int, error) {
		return transfer.AddGroupSettings(ctx, r.cl, saved, r.Execute)
	})
}

// restoreAccess adds quotas and ACLs last, because they may limit this command.
func (r *restorer) restoreAccess(ctx context.Context) error {
	users, quotas, acls := transfer.AccessOf(r.run)
	if len(users) > 0 {
		r.note("Added users get their passwords of %s. Repeat later changes with 'gregor user set-password' or 'gregor user delete'.",
			r.run.Time.UTC().Format(time.RFC3339))
	}
	return errors.Join(
		r.addMissing(ctx, "Credentials of users", len(users), func() (int, error) { return transfer.AddUsers(ctx, r.cl, users, r.Execute) }),
		r.addMissing(ctx, "Quotas", len(quotas), func() (int, error) { return transfer.AddQuotas(ctx, r.cl, quotas, r.Execute) }),
		r.addMissing(ctx, "ACLs", len(acls), func() (int, error) { return transfer.AddACLs(ctx, r.cl, acls, r.Execute) }))
}

// noteTranslations reports the saved settings that were changed or dropped for this cluster. It prints one line per change
// instead of per topic, because a change usually concerns all topics.
func (r *restorer) noteTranslations() {
	const shown = 3
	topics := map[string][]string{}
	for _, t := range r.topics {
		if t.Result != Possible && t.Result != Restored {
			continue
		}
		_, notes := r.translate(t)
		for _, text := range notes {
			topics[text] = append(topics[text], t.Topic)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(topics)) {
		names := topics[text]
		list := strings.Join(names[:min(len(names), shown)], ", ")
		if len(names) > shown {
			list += fmt.Sprintf(" and %d more", len(names)-shown)
		}
		r.note("%s: %s", list, text)
	}
}

func (r *restorer) translate(t *Copied) (settings map[string]string, notes []string) {
	return r.cluster.Translate(transfer.Settings{Own: t.source.Configs, Inherited: t.source.Inherited})
}
