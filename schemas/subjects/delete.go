package subjects

import (
	"cmp"
	"slices"
)

// DeleteVersion deletes a version, and returns its number. Only a soft-deleted version can be deleted permanently.
func (s *State) DeleteVersion(subject string, number int32, permanent bool) (int32, []Record, error) {
	if live := s.find(subject, number, Live); live != nil {
		number = live.Number
	} else if number == Latest && !permanent {
		return 0, nil, errNoSubject(subject)
	}
	v, err := s.Version(subject, number, WithDeleted)
	switch err = cmp.Or(err, s.checkWritable(subject)); {
	case err != nil:
		return 0, nil, err
	case v.Deleted && !permanent:
		return 0, nil, Errorf(VersionDeleted, "Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", subject, v.Number)
	case !permanent:
		return v.Number, []Record{v.softDeleted().record()}, s.checkUnused([]*Version{v}, Live)
	}
	records, err := s.purge([]*Version{v})
	if err == nil && !v.Deleted {
		err = Errorf(VersionNotDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted", subject, v.Number)
	}
	for other := range s.newestFirst(subject, WithDeleted) {
		if other != v {
			return v.Number, records, err
		}
	}
	return v.Number, append(records, s.purgeSettings(subject)...), err
}

// DeleteSubject is like DeleteVersion for all versions.
func (s *State) DeleteSubject(subject string, permanent bool) ([]int32, []Record, error) {
	all, err := s.Versions(subject, WithDeleted)
	live, _ := s.Versions(subject, Live)
	switch err = cmp.Or(err, s.checkWritable(subject), s.checkUnused(live, Live)); {
	case err != nil:
		return nil, nil, err
	case permanent && len(live) > 0:
		return nil, nil, Errorf(SubjectNotDeleted, "Subject '%s' was not deleted first before being permanently deleted", subject)
	case permanent:
		records, err := s.purge(all)
		return Numbers(all), append(records, s.purgeSettings(subject)...), err
	case len(live) == 0:
		return nil, nil, Errorf(SubjectDeleted, "Subject '%s' was soft deleted.Set permanent=true to delete permanently", subject)
	}
	// The record replaces that of an earlier deletion, so it must cover the versions of that one too.
	value := deletedSubject{subject, all[len(all)-1].Number}
	return Numbers(live), []Record{{Marshal(recordKey{Type: deleteRecord, Subject: subject}), Marshal(value)}}, nil
}

// DeleteContext removes an empty context from the list. Its ids stay in use.
func (s *State) DeleteContext(scope string) ([]Record, error) {
	if v := first(s.WithPrefix(scope, WithDeleted)); v != nil {
		return nil, Errorf(ContextNotEmpty, "The context '%s' is not empty: first delete its subjects permanently.", contextOf(scope))
	}
	keys, _ := treesOf(s).contexts.Get(contextOf(scope))
	return keys.tombstones(), nil
}

func (v *Version) softDeleted() *Version {
	deleted := *v
	deleted.Deleted = true
	return &deleted
}

// purge returns the records that delete versions permanently.
func (s *State) purge(versions []*Version) (records []Record, _ error) {
	for _, v := range versions {
		records = append(append(records, usedID{v.ID, v.digest()}.record(contextOf(v.Subject))), v.keys.tombstones()...)
	}
	return records, s.checkUnused(versions, WithDeleted)
}

func (s *State) purgeSettings(subject string) []Record {
	return append(settingOf(treesOf(s).configs, subject).keys.tombstones(), settingOf(treesOf(s).modes, subject).keys.tombstones()...)
}

// checkUnused returns an error if a version outside the list references one in it.
func (s *State) checkUnused(versions []*Version, referrers Filter) error {
	listed := map[*Version]bool{}
	for _, v := range versions {
		listed[v] = true
	}
	for _, v := range versions {
		if slices.ContainsFunc(s.Referrers(v, referrers), func(by *Version) bool { return !listed[by] }) {
			return Errorf(Referenced, "One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=%s,version=%d}.", v.Subject, v.Number)
		}
	}
	return nil
}
