package decide

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// previewDeletions answers extensions.PreviewDeletionTag. Only the controller can, because its own settings decide.
func previewDeletions(e *Env, req *kmsg.DeleteTopicsRequest, names []string) (Decision, error) {
	if len(names) > extensions.MaxPreviewedDeletions {
		return Decision{}, errTooManyRecords()
	}
	outcomes := make([]extensions.DeletionOutcome, len(names))
	for i, name := range names {
		t := e.Image.Topics.ByName(name)
		var err *Error
		switch {
		case e.MayDelete != nil && !e.MayDelete(name): // first, so that the client learns nothing about the topic
			err = &Error{Code: kerr.TopicAuthorizationFailed.Code}
		case !e.Config.Bool(prop.DeleteTopicEnable):
			err = &Error{Code: kerr.TopicDeletionDisabled.Code}
		case t == nil:
			err = &Error{Code: kerr.UnknownTopicOrPartition.Code}
		default:
			err = e.checkDeletion(t)
		}
		if err != nil {
			outcomes[i] = extensions.DeletionOutcome{ErrorCode: err.code(), Message: err.message()}
		} else if final := e.deleted().whyFinal(t); final != nil {
			outcomes[i].Message = final.message()
		} else {
			outcomes[i].KeptMs = min(e.deleted().undeleteMs(), math.MaxInt64/2)
		}
	}
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	extensions.DeletionOutcomesTag.Set(&resp.UnknownTags, outcomes)
	return Decision{Reply: resp}, nil
}
