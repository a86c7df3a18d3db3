package balance

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// Key names a partition.
type Key struct {
	Topic     string
	Partition int32
}

// Log is a replica on the disk of a broker.
type Log struct {
	Dir              string // "" = the broker does not have it
	FutureDir        string // the directory that it is moving to; "" = none
	Size, FutureSize int64
}

// Dir is a log directory that is online.
type Dir struct {
	Path     string
	Disk           // its volume; -1 = not known
	Bytes    int64 // of its logs
	Cordoned bool
	Volume   string // the id of its file system; "" = not known
	Freeing  int64  // see ExpectFreeSpace
	reported int64  // the part of Freeing that the broker has named
}

// LogDirs is the answer of one broker to DescribeLogDirs.
type LogDirs struct {
	Logs      map[Key]Log
	Dirs      []Dir
	CanCordon bool // the broker knows KIP-1066
	Failed    bool // a directory is offline, so the broker refuses moves between the others
}

// DescribeRequest returns the request for ReadLogDirs, for all partitions.
func DescribeRequest() *kmsg.DescribeLogDirsRequest {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Version = req.MaxVersion()
	extensions.VolumeTag.Ask(&req.UnknownTags)
	return req
}

// ReadLogDirs converts an answer. A failed directory is omitted, and is an error only if the broker has no other.
func ReadLogDirs(resp *kmsg.DescribeLogDirsResponse) (LogDirs, error) {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return LogDirs{}, err
	}
	out := LogDirs{Logs: map[Key]Log{}, CanCordon: resp.Version >= 5}
	for _, d := range resp.Dirs {
		if d.ErrorCode == kerr.KafkaStorageError.Code { // a failed disk has no replicas in sync, and no space
			out.Failed = true
			continue
		}
		if d.ErrorCode != 0 {
			return LogDirs{}, kerr.ErrorForCode(d.ErrorCode)
		}
		online := Dir{Path: d.Dir, Disk: Disk{d.TotalBytes, d.UsableBytes}, Cordoned: d.IsCordoned}
		volume, _ := extensions.VolumeTag.Get(&d.UnknownTags)
		online.Volume, online.Freeing, online.reported = volume.ID, volume.Freeing, volume.Freeing
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				k := Key{t.Topic, p.Partition}
				log := out.Logs[k]
				if p.IsFuture {
					log.FutureDir, log.FutureSize = d.Dir, p.Size
				} else {
					log.Dir, log.Size = d.Dir, p.Size
				}
				out.Logs[k] = log
				online.Bytes += p.Size
			}
		}
		out.Dirs = append(out.Dirs, online)
	}
	if len(out.Dirs) == 0 {
		return LogDirs{}, kerr.KafkaStorageError
	}
	return out, nil
}

// Cordoned returns the paths of the directories that take no new replicas.
func (d LogDirs) Cordoned() (paths []string) {
	for _, dir := range d.Dirs {
		if dir.Cordoned {
			paths = append(paths, dir.Path)
		}
	}
	return paths
}

// AllCordoned reports whether the broker has answered, and takes no new replicas.
func (d LogDirs) AllCordoned() bool { return len(d.Dirs) > 0 && len(d.Cordoned()) == len(d.Dirs) }

// sharesVolume assumes one volume for directories without ids that report the same space. If that is wrong, the share that is free is still right.
func (d Dir) sharesVolume(o Dir) bool {
	if d.Volume != "" && o.Volume != "" {
		return d.Volume == o.Volume && d.Capacity == o.Capacity // quotas divide a file system
	}
	return d.looksLike(o.Disk)
}

// Space returns the sum of the volumes that take new replicas; zero if one is not known.
func (d LogDirs) Space() (sum Disk) {
	var volumes []Dir
	for _, dir := range d.Dirs {
		if dir.Capacity <= 0 || dir.Free < 0 {
			return Disk{}
		}
		if !dir.Cordoned && !slices.ContainsFunc(volumes, dir.sharesVolume) {
			volumes, sum = append(volumes, dir), Disk{sum.Capacity + dir.Capacity, sum.Free + dir.Free}
		}
	}
	return sum
}

// ExpectFreeSpace sets Dir.Freeing to the bytes of the logs that have left since the previous answer or earlier, and still use space. A broker
// deletes their files a minute later. Until then its disk looks as full as before, and the next plan would relieve it again.
// Apache Kafka does not report these bytes. The result says whether a log has left since the previous answer.
func (d LogDirs) ExpectFreeSpace(previous LogDirs) bool {
	left := map[string]int64{}
	for k, was := range previous.Logs {
		if d.Logs[k].Dir != was.Dir && was.Size > 0 {
			left[was.Dir] += was.Size
		}
	}
	for i := range d.Dirs {
		var most, unexplained, freed, reported int64
		for j, dir := range d.Dirs {
			if !dir.sharesVolume(d.Dirs[i]) {
				continue
			}
			if j < i { // the first directory of a volume has the sum
				break
			}
			k := slices.IndexFunc(previous.Dirs, func(o Dir) bool { return o.Path == dir.Path })
			if reported += dir.reported; k < 0 {
				continue
			}
			was := previous.Dirs[k]
			most, unexplained, freed = most+was.Freeing+left[dir.Path], unexplained+was.Freeing+was.Bytes-dir.Bytes, dir.Free-was.Free
		}
		d.Dirs[i].Freeing = max(reported, min(unexplained-freed, most))
	}
	return len(left) > 0
}

// SizeOf returns the size of a partition on its leader, or else on the first replica in sync that has answered.
func SizeOf(k Key, leader int32, inSync []int32, brokers map[int32]LogDirs) (size int64, known bool) {
	if log := brokers[leader].Logs[k]; log.Dir != "" {
		return log.Size, true
	}
	for _, id := range inSync {
		if log := brokers[id].Logs[k]; log.Dir != "" {
			return log.Size, true
		}
	}
	return 0, false
}
