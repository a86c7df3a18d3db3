package schema

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// rereadAfter is the longest time for which ChangesFrom misses a change that leaves the newest versions as they are, such
// as the level of a subject.
const rereadAfter = 5 * time.Minute

// TopicID stands for a registry where a copy names its source's topic. Backups and closed topics store it.
var TopicID = ids.TopicID([]byte("registry by HTTP"))

// TopicReplicas is the number of replicas for a topic _schemas that gets the results of ChangesFrom, in a large enough cluster.
const TopicReplicas = 3

// TopicSettings returns the settings for that topic. The brokers add protections.
func TopicSettings() map[string]string {
	return map[string]string{prop.CleanupPolicy.Name(): "compact", prop.MaxMessageBytes.Name(): strconv.Itoa(8 * schemas.MaxSchemaBytes)}
}

// known is what ChangesFrom has read from a registry.
type known struct {
	subjects.Listing
	summary [sha256.Size]byte // from before the versions were read
	wholeAt time.Time
}

// ChangesFrom returns the records that give `have` the schemas and settings of a registry, with their ids and versions.
// It never follows a permanent deletion, and copies no modes. With an error, it may still return the changes that it knows.
//
// The first call reads everything. While nothing changes, later ones need about four requests, and one more for each
// thousand subjects. Only one goroutine at a time may call it for a registry.
func ChangesFrom(ctx context.Context, source *Registry, have *subjects.State) ([]subjects.Record, error) {
	k := &source.known
	l, err := newLister(ctx, source)
	if err != nil {
		return nil, source.explain(err)
	}
	isDue := time.Since(k.wholeAt) >= rereadAfter
	if err := k.readVersions(ctx, l, isDue); err != nil {
		return nil, source.explain(err)
	}
	if isDue {
		k.Configs, k.wholeAt = map[string]*subjects.Config{}, time.Now()
	}
	failed := k.readConfigs(ctx, l)
	records, err := have.ChangesTo(k.Listing)
	if err != nil {
		err = fmt.Errorf("registry %s: %w", source.Address, err)
	}
	return records, cmp.Or(err, source.explain(failed))
}

// readVersions reads them only if they are due, or show a sign of a change.
func (k *known) readVersions(ctx context.Context, l *lister, isDue bool) error {
	summary, err := l.summary(ctx)
	if err != nil {
		return err
	}
	// A request for each subject would be too many, so the next id is the sign of a new version.
	next := k.HighestIDs[subjects.DefaultContext] + 1
	hasNext := l.bySubject && l.get(ctx, fmt.Sprint("/schemas/ids/", next), nil) == nil
	if !isDue && !hasNext && summary == k.summary {
		return nil
	}
	versions, err := l.versions(ctx)
	if err != nil {
		return err
	}
	highest := l.highestIDs(ctx, versions)
	if hasNext { // no version may have it any longer
		highest[subjects.DefaultContext] = max(highest[subjects.DefaultContext], next)
	}
	for in, id := range k.HighestIDs {
		highest[in] = max(highest[in], id)
	}
	k.Versions, k.HighestIDs, k.summary = versions, highest, summary
	return nil
}

// readConfigs reads the default settings, and those of the contexts and subjects that k lacks.
func (k *known) readConfigs(ctx context.Context, l *lister) error {
	unread := map[string]bool{"": true}
	for _, v := range k.Versions {
		for _, scope := range []string{v.Subject, subjects.Qualify("", v.Subject)} {
			if _, wasRead := k.Configs[scope]; !wasRead {
				unread[scope] = true
			}
		}
	}
	scopes := slices.Sorted(maps.Keys(unread))
	configs, wasRead := make([]*subjects.Config, len(scopes)), make([]bool, len(scopes))
	err := inParallel(ctx, len(scopes), func(ctx context.Context, i int) error {
		err := l.get(ctx, "/config/"+url.PathEscape(scopes[i]), &configs[i])
		wasRead[i] = unlessMissing(err) == nil
		return unlessMissing(err)
	})
	for i, scope := range scopes {
		if wasRead[i] {
			k.Configs[scope] = configs[i]
		}
	}
	return err
}

// highestIDs also covers the ids of permanently deleted schemas, if the registry reports them.
func (l *lister) highestIDs(ctx context.Context, versions []*subjects.Version) map[string]int32 {
	newest := map[string]*subjects.Version{}
	for _, v := range versions {
		if in, _ := subjects.Split(v.Subject); newest[in] == nil || newest[in].ID < v.ID {
			newest[in] = v
		}
	}
	highest := map[string]int32{}
	for in, v := range newest {
		var answer struct {
			MaxID int32 `json:"maxId"`
		}
		_ = l.get(ctx, fmt.Sprint("/schemas/ids/", v.ID), &answer, sr.FetchMaxID, sr.Subject(v.Subject)) // not all registries know it
		highest[in] = max(v.ID, answer.MaxID)
	}
	return highest
}
