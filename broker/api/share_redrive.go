package api

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

type redriveCall = Incoming[failures.Request, extensions.JobChanged]

var errOldBrokers = errors.New("a broker runs Apache Kafka or an earlier release of gregor, and would forget the redrive; " +
	"finish the upgrade or the migration first")

// redriveCodes has the errors whose texts an operator gets. The command repeats a request after a retriable code.
var redriveCodes = map[error]*kerr.Error{
	window.ErrLetterPending:     kerr.OffsetNotAvailable,
	window.ErrNoRoom:            kerr.OffsetNotAvailable,
	sharegroup.ErrRedriven:      kerr.InvalidRecordState,
	sharegroup.ErrPausedAndFull: kerr.InvalidRecordState,
	failures.ErrScattered:       kerr.InvalidRecordState,
	errOldBrokers:               kerr.UnsupportedVersion,
}

// serveRedrive registers the call with which operators deliver failed jobs again.
func serveRedrive(p *Parts) {
	ServeWith(p.Calls, failures.Redrive, CallHandler[failures.Request, extensions.JobChanged]{
		Handle: func(in redriveCall) { redrive(p, in) },
		Refuse: func(in redriveCall, err *kerr.Error) { answerRedrive(in, err) },
		AuditAs: func(in redriveCall) kmsg.Request {
			r := in.Asked
			summary := auditedRedrive{Topic: r.Topic, Partition: r.Partition, Jobs: r.Jobs.Size(), Copies: r.Copied.Size()}
			summary.AlterShareGroupOffsetsRequest = &kmsg.AlterShareGroupOffsetsRequest{GroupID: r.Group}
			return summary
		},
	})
}

func redrive(p *Parts, in redriveCall) {
	r := &in.Asked
	k, epoch, err := ledShare(p, r.Group, r.Topic, r.Partition)
	switch {
	case !r.IsValid():
		answerRedrive(in, kerr.InvalidRequest)
	case err != nil:
		answerRedrive(in, err)
	case k.TopicID != r.TopicID:
		answerRedrive(in, kerr.InconsistentTopicID)
	case !p.Replicas.Image().Cluster.AllSupport(extensions.SteersQueues):
		answerRedrive(in, errOldBrokers)
	default:
		p.ShareGroups.Redrive(k, epoch, &r.Change, func(err error) { answerRedrive(in, err) })
	}
}

func answerRedrive(in redriveCall, err error) {
	if code := redriveCodes[err]; code != nil {
		in.Answer(extensions.JobChanged{ErrorCode: code.Code, ErrorMessage: new(err.Error())})
		return
	}
	in.Answer(extensions.JobChanged{ErrorCode: Code(err)})
}

// auditedRedrive shows the audit log the extent of the call.
type auditedRedrive struct {
	*kmsg.AlterShareGroupOffsetsRequest
	Topic        string
	Partition    int32
	Jobs, Copies int64
}
