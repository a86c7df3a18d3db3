package parts

import (
	"time"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// DetailTimeout limits the time for details that all brokers must give, so that one that hangs does not delay a list for long.
const DetailTimeout = 5 * time.Second

// LogDirs returns the log directories of brokers with the replicas of topics; nil means all. For a user who may not
// describe the cluster it returns neither directories nor an error, and pages show the sizes as unknown.
func LogDirs(r *web.Request, brokers []int32, topics []string) ([]logdir.Dir, error) {
	limited, cancel := r.WithTimeout(DetailTimeout)
	defer cancel()
	if !admin.MayDescribeCluster(limited.Context(), r.Client) {
		return nil, nil
	}
	dirs, err := logdir.Describe(limited.Context(), r.Client, brokers, topics)
	if len(dirs) == 0 && web.IsDenied(err) {
		return nil, nil
	}
	return dirs, web.Explained(r, "logdir list", err)
}

// TopicSizes is like LogDirs for all brokers. gregor's brokers also tell a user who may describe only the topics.
func TopicSizes(r *web.Request, topics []string) ([]logdir.Dir, error) {
	limited, cancel := r.WithTimeout(DetailTimeout)
	defer cancel()
	dirs, err := logdir.DescribeSizes(limited.Context(), r.Client, topics)
	if web.IsDenied(err) {
		return dirs, nil
	}
	return dirs, web.Explained(r, "logdir list", err)
}
