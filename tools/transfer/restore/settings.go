package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tools/transfer"
)

// add runs a step that adds what the cluster lacks, and replaces nothing.
func (r *restorer) add(ctx context.Context, what string, saved int, step func() (missing int, err error)) error {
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

func (r *restorer) restoreGroupSettings(ctx context.Context) error {
	maps.DeleteFunc(r.saved.Groups, func(name string, settings map[string]string) bool {
		return len(settings) == 0 || r.NoGroups || !r.whole && !slices.ContainsFunc(r.topics, func(t *Copied) bool { return slices.Contains(t.Groups, name) })
	})
	return r.add(ctx, "Settings of groups", len(r.saved.Groups), func() (int, error) {
		return transfer.AddGroupSettings(ctx, r.cl, r.saved.Groups, r.Execute)
	})
}

// restoreAccess adds quotas and ACLs last, because they may limit this command.
func (r *restorer) restoreAccess(ctx context.Context) error {
	users, quotas, acls := r.saved.Users, r.saved.Quotas, r.saved.ACLs
	return errors.Join(
		r.add(ctx, "Credentials of users", len(users), func() (int, error) { return transfer.AddUsers(ctx, r.cl, users, r.Execute) }),
		r.add(ctx, "Quotas", len(quotas), func() (int, error) { return transfer.AddQuotas(ctx, r.cl, quotas, r.Execute) }),
		r.add(ctx, "ACLs", len(acls), func() (int, error) { return transfer.AddACLs(ctx, r.cl, acls, r.Execute) }))
}

// noteTranslations has one line for each kind of change, because it usually concerns all topics of a cluster.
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
