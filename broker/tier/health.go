package tier

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
)

// activity is a kind of work that can fail for many partitions at once. The log gets one line when the first partition fails,
// and one when none fails any more.
type activity struct {
	env    *env
	name   string
	effect string    // of a failure
	failed int       // number of outcomes with an error
	since  time.Time // of the last line about a failure
	// pause is the least time between two such lines. Reads of a damaged object alternate with reads that succeed.
	pause  time.Duration
	logged bool // the present failure has its line
}

// outcome is the result of the last attempt of an activity for one partition.
type outcome struct {
	activity  *activity
	partition ids.TopicPartition
	err       error
}

type health struct{ copy, verify, delete, sweep, read, metadata, resume, store activity }

func newHealth(e *env) health {
	of := func(name, effect string) activity { return activity{env: e, name: name, effect: effect} }
	h := health{
		copy:   of("Copying to remote storage", "Segments stay on the local disk, which fills up"),
		verify: of("Finding the copies of local segments", "Segments stay on the local disk"),
		delete: of("Deleting from remote storage", "Expired segments stay in the store"),
		sweep:  of("Cleaning remote storage", "The remains of failed uploads stay in the store"),
		read:   of("Reading from remote storage", "Consumers of old records wait"),
		store:  of("Recognizing the remote store", "Nothing is copied or deleted"),
		resume: of("Comparing a new leader's log with remote storage",
			"Partitions that may have lost records are not served"),
		metadata: of("Reading "+ids.RemoteMetadataTopic,
			"Remote segments are not copied or deleted, and some cannot be read"),
	}
	h.read.pause = time.Minute
	return h
}

// Causes of failures other than the store.
var (
	errMetadata   = errors.New(ids.RemoteMetadataTopic)
	errController = errors.New("the active controller has not confirmed this broker's metadata")
	errLocal      = errors.New("local log")
)

func fixOf(err error) string {
	switch {
	case errors.Is(err, errMetadata):
		return "check that the topic " + ids.RemoteMetadataTopic + " has leaders and enough replicas in sync, and that the brokers may read and write it"
	case errors.Is(err, errWrongStore):
		return "mount the directory, or correct the bucket and the prefix; to continue without the old store, " +
			"create that object as an empty file"
	case errors.Is(err, errTakenOver):
		return "delete the topic here, which keeps its objects; if the other cluster is gone, " +
			"delete that object instead"
	case errors.Is(err, errAhead):
		return "the nodes are from a backup; run gregor restore in a new cluster, or move the later objects out of the store"
	case errors.Is(err, errLostCopy):
		return "remove any rule that expires objects; a leader that has all its records copies the segment again, so elect this broker, or recover the object"
	case errors.Is(err, errController), errors.Is(err, errCopyDeleted):
		return "check that a majority of the controllers is running, and that this broker can reach them"
	case errors.Is(err, errLocal), errors.Is(err, remote.ErrLocalDamage):
		return "check the log directory"
	case errors.Is(err, partlog.ErrCorrupt), errors.Is(err, objects.ErrNotFound), errors.Is(err, objects.ErrShort):
		return "an object is damaged or missing, or the brokers have different stores; run gregor check --store"
	}
	return "check the store's address, its credentials and their permissions"
}

// report records the result of an attempt. The caller holds mu.
func (o *outcome) report(err error) {
	a, failed := o.activity, o.err != nil
	o.err = err
	switch {
	case err != nil && !failed:
		a.failed++
	case err == nil && failed:
		a.failed--
	}
	switch {
	case err != nil && !a.logged && time.Since(a.since) >= a.pause:
		a.logged, a.since = true, time.Now()
		first := zap.Stringer("first_partition", o.partition)
		if o.partition.Topic == "" {
			first = zap.Skip()
		}
		a.env.o.Logger.Error(a.name+" fails, and will be retried. "+a.effect+": "+fixOf(err), first, zap.Error(err))
	case a.failed == 0 && a.logged:
		a.logged = false
		if a.env.ctx.Err() == nil {
			a.env.o.Logger.Info(a.name+" no longer fails", zap.Duration("after", time.Since(a.since).Round(time.Second)))
		}
	}
}
