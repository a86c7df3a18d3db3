package nodes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/node/recovery"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// lostQuorum destroys the metadata of all controllers but one, and follows the guide: gregor quorum recover makes that one the
// only voter, and the others join. Half of the times, a node crashes while they do.
func lostQuorum(r *run, s step) error {
	all := r.controllers()
	survivor := pick(s.rnd, all...)
	lost := slices.DeleteFunc(slices.Clone(all), func(id int) bool { return id == survivor })
	r.say("only controller %d keeps its metadata", survivor)
	err := inOrder(on(r.cluster.Kill, lost...), on(r.cluster.LoseVoters, lost...), r.linger, on(r.cluster.Kill, survivor), r.linger,
		func() error { return r.recoverQuorum(survivor) }, on(r.cluster.Launch, all...))
	if err == nil && s.rnd.IntN(2) != 0 {
		time.Sleep(time.Duration(logUniform(s.rnd, 1, 10_000)) * time.Millisecond)
		err = errors.Join(r.crash(s.node), r.cluster.Launch([]int{s.node}))
	}
	if err != nil {
		return err
	}
	return r.retry("retention to resume", r.resumeRetention)
}

// resumeRetention is the last step of the guide.
func (r *run) resumeRetention(ctx context.Context) error {
	return r.alterAllBrokers(ctx, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: prop.GregorRetentionSuspended.Name()})
}

func (r *run) alterAllBrokers(ctx context.Context, changes ...kadm.AlterConfig) error {
	answers, err := r.admin.AlterBrokerConfigs(ctx, changes)
	if err != nil {
		return err
	}
	return answers[0].Err
}

// recoverQuorum runs the recovery on a controller, with the copies of all brokers that are no controllers.
func (r *run) recoverQuorum(id int) error {
	brokerFiles, err := r.copyMetadata(r.brokers()[:r.size[brokers]*r.size[split]])
	if err != nil {
		return err
	}
	return r.editDisk(cluster.Disk{Node: id, LogDir: cluster.MetadataDir}, func(fsys vfs.FS, dir string) (err error) {
		address, copied := r.cluster.Addresses(id).Controller, filepath.Join(dir, "copies")
		o := recovery.Options{FS: fsys, Execute: true, Now: time.Now(), Ask: func(string, []string) ([]format.QuorumView, error) { return nil, nil }}
		o.Config, err = config.Load(map[string]string{"process.roles": "controller", "node.id": fmt.Sprint(id), "log.dirs": dir,
			"listeners": "CONTROLLER://" + address, "controller.listener.names": "CONTROLLER", "controller.quorum.bootstrap.servers": address})
		for name, data := range brokerFiles {
			if err = errors.Join(err, writeFile(fsys, filepath.Join(copied, name), data)); filepath.Base(name) == "meta.properties" {
				o.From = append(o.From, filepath.Join(copied, filepath.Dir(name)))
			}
		}
		if err != nil {
			return err
		}
		return errors.Join(recovery.Run(o, r.out), fsys.RemoveAll(copied))
	})
}
