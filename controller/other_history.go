package controller

import (
	"cmp"
	"errors"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
)

// contradicts implements raftio.Options.Contradicts. It replays this node's records again, because after a
// start the published image lacks them until a leader is accepted.
func contradicts(own, offered raftio.Batches) (string, error) {
	earlier, ownErr := Replay(own)
	later, err := Replay(offered)
	if err = errors.Join(ownErr, err); err != nil {
		return "", err
	}
	return image.Contradiction(earlier, later), nil
}

// Replay returns the image of the batches. It leaves out a metadata transaction that has not ended.
func Replay(batches raftio.Batches) (*image.Image, error) {
	delta := image.NewDelta(image.Empty())
	var before *image.Image // the open transaction
	for b, err := range batches {
		for i := 0; err == nil && i < len(b.Records); i++ {
			var r records.Record
			r, _, err = records.Parse(b.Records[i])
			switch r.(type) {
			case nil:
			case *records.BeginTransactionRecord:
				before = delta.Apply(image.Provenance{})
				delta = image.NewDelta(before)
			case *records.AbortTransactionRecord:
				delta, before = image.NewDelta(cmp.Or(before, image.Empty())), nil
			case *records.EndTransactionRecord:
				before = nil
			default:
				err = delta.Replay(r)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return cmp.Or(before, delta.Apply(image.Provenance{})), nil
}
