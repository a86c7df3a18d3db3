package scripts

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/internal/textfile"
)

// partitionsFile is the JSON file with partitions that some scripts take as input.
type partitionsFile struct {
	Version    *int `json:"version"` // nil = 1
	Partitions []struct {
		Topic     string `json:"topic"`
		Partition *int32 `json:"partition"`
		Offset    *int64 `json:"offset"`
	} `json:"partitions"`
}

// readPartitions returns the partitions in a file. With `withOffsets`, each of them must have an offset.
func readPartitions(file string, withOffsets bool) (kadm.Offsets, error) {
	text, err := textfile.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var f partitionsFile
	switch err := json.Unmarshal(text, &f); {
	case err != nil:
		if bad, ok := errors.AsType[*json.SyntaxError](err); ok {
			err = fmt.Errorf("line %d: %w", 1+bytes.Count(text[:bad.Offset], []byte("\n")), err)
		}
		return nil, fmt.Errorf("The input string is not a valid JSON: %w", err)
	case f.Partitions == nil:
		return nil, errors.New("Missing partitions field")
	case f.Version != nil && *f.Version != 1:
		return nil, fmt.Errorf("Not supported version field value %d", *f.Version)
	}
	out := kadm.Offsets{}
	for _, p := range f.Partitions {
		if p.Partition == nil {
			return nil, fmt.Errorf("Missing partition field of topic %s", p.Topic)
		}
		if _, twice := out.Lookup(p.Topic, *p.Partition); twice {
			return nil, fmt.Errorf("Offset json file contains duplicate topic partitions: %s-%d", p.Topic, *p.Partition)
		}
		if withOffsets && p.Offset == nil {
			return nil, fmt.Errorf("Missing offset field of partition %s-%d", p.Topic, *p.Partition)
		}
		out.AddOffset(p.Topic, *p.Partition, *cmp.Or(p.Offset, new(int64)), -1)
	}
	return out, nil
}
