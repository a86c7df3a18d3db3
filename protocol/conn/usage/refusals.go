package usage

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// FixOf returns the advice for a refusal that lasts. It returns "" for the errors that healthy clients get during an
// election or a rebalance, which are not counted as refusals.
func FixOf(r extensions.Refusal) string {
	switch kerr.TypedErrorForCode(r.Code) {
	case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed,
		kerr.ClusterAuthorizationFailed:
		return "The brokers' logs name the denied operation. If it is needed, grant it with 'gregor acl allow'"
	case kerr.MessageTooLarge:
		return "Send smaller batches, or raise the limit with 'gregor config set topic TOPIC max.message.bytes=BYTES'"
	case kerr.RecordListTooLarge:
		return "Send smaller batches, or raise the topic's segment.bytes"
	case kerr.InvalidRecord:
		return "Send keys if the topic has cleanup.policy=compact, and the right schema if the topic validates one"
	case kerr.InvalidTimestamp:
		return "Correct its clock, and send timestamps in ms; or change the topic's message.timestamp.*.max.ms"
	case kerr.InconsistentGroupProtocol:
		return "Give all members of its group a common partition.assignment.strategy, or give it its own group.id"
	case kerr.InvalidSessionTimeout:
		return "Keep session.timeout.ms within the brokers' group.min.session.timeout.ms and group.max.session.timeout.ms"
	case kerr.InvalidTransactionTimeout:
		return "Lower its transaction.timeout.ms, or raise the brokers' transaction.max.timeout.ms"
	case kerr.GroupMaxSizeReached:
		return "Run fewer members, or raise the brokers' limit for the size of a group"
	case kerr.FencedInstanceID, kerr.UnreleasedInstanceID:
		return "Give each consumer its own group.instance.id"
	case kerr.ProducerFenced, kerr.InvalidProducerEpoch:
		return "Give each producer its own transactional.id, and end each transaction within transaction.timeout.ms"
	case kerr.OffsetOutOfRange:
		return "Its records may be deleted before it reads them: raise the topic's retention, or make it faster"
	case kerr.UnknownTopicOrPartition, kerr.InvalidTopicException:
		if apikey.Key(r.Key) == apikey.Metadata { // other requests also get this error from a broker that is behind
			return "Correct the topic's name in the application, or create the topic; " +
				"'gregor topic list --deleted' shows whether it can be brought back"
		}
	}
	return ""
}
