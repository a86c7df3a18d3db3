package extensions

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// layout says where the request and the answer of a call are in its carrier. A new call uses inTags.
type layout[Q, A any] struct {
	tag          uint32
	writeRequest func(kmsg.Request, Q)
	readRequest  func(kmsg.Request) (_ Q, found bool, _ error)
	writeAnswer  func(kmsg.Response, A)
	readAnswer   func(kmsg.Response) (_ A, found bool, _ error)
}

// None is the request or the answer of a call that has none.
type None = struct{}

// inTags returns the layout with the request and the answer in a tagged field at the top level of the carrier.
func inTags[Q, A any](request Tag[Q], answer Tag[A]) layout[Q, A] {
	return layout[Q, A]{
		tag:          request.number,
		writeRequest: func(req kmsg.Request, q Q) { request.Set(requestTags(req), q) },
		readRequest:  func(req kmsg.Request) (Q, bool, error) { return request.Read(requestTags(req)) },
		writeAnswer:  func(resp kmsg.Response, a A) { answer.Set(responseTags(resp), a) },
		readAnswer: func(resp kmsg.Response) (A, bool, error) {
			a, found, err := answer.Read(responseTags(resp))
			if err == nil {
				err = errorOf(resp, found)
			}
			return a, found, err
		},
	}
}

// with returns a layout that also sets Kafka's fields of the carrier.
func (l layout[Q, A]) with(fill func(kmsg.Request, Q)) layout[Q, A] {
	write := l.writeRequest
	l.writeRequest = func(req kmsg.Request, q Q) {
		write(req, q)
		fill(req, q)
	}
	return l
}

// inGroup returns a layout that names a group in ReadShareGroupStateSummary.
func (l layout[Q, A]) inGroup(groupOf func(Q) string) layout[Q, A] {
	return l.with(func(req kmsg.Request, q Q) { req.(*kmsg.ReadShareGroupStateSummaryRequest).GroupID = groupOf(q) })
}

// orEmpty returns a layout that reads a malformed request as the zero value. The handler then answers it, whereas the
// dispatcher would close the connection.
func (l layout[Q, A]) orEmpty() layout[Q, A] {
	read := l.readRequest
	l.readRequest = func(req kmsg.Request) (Q, bool, error) {
		q, found, _ := read(req)
		return q, found, nil
	}
	return l
}

// requiring returns a JSON tag whose value is malformed unless isComplete accepts it.
func requiring[T any](number uint32, isComplete func(T) bool) Tag[T] {
	return Tag[T]{number: number, decode: func(data []byte) (T, error) {
		value, err := decodeJSON[T](data)
		if err == nil && !isComplete(value) {
			err = errIncomplete
		}
		return value, err
	}}
}

var errIncomplete = errors.New("a required field of the call is missing")

// withoutAnswer returns the layout of a call whose response is empty. Its sender cannot tell whether the call was known.
func withoutAnswer[Q any](request Tag[Q]) layout[Q, None] {
	l := inTags(request, Tag[None]{})
	l.writeAnswer = func(kmsg.Response, None) {}
	l.readAnswer = func(kmsg.Response) (None, bool, error) { return None{}, true, nil }
	return l
}

// produceLayout is the layout of a call whose request and answer are the whole carrier.
type produceLayout = layout[*kmsg.ProduceRequest, *kmsg.ProduceResponse]

// inPartitions returns the layout of a Produce in which a partition has the field `batches`, or one of the companions.
// Every Produce is searched, so readRequest allocates nothing.
func inPartitions(batches Tag[[]byte], companions ...Flag) produceLayout {
	flags := append(companions, Flag(batches.number))
	return produceLayout{
		tag:          batches.number,
		writeRequest: func(req kmsg.Request, q *kmsg.ProduceRequest) { *req.(*kmsg.ProduceRequest) = *q },
		readRequest: func(req kmsg.Request) (*kmsg.ProduceRequest, bool, error) {
			q := req.(*kmsg.ProduceRequest)
			return q, anyPartitionHas(q, flags), nil
		},
		writeAnswer: func(resp kmsg.Response, a *kmsg.ProduceResponse) { *resp.(*kmsg.ProduceResponse) = *a },
		readAnswer: func(resp kmsg.Response) (*kmsg.ProduceResponse, bool, error) {
			return resp.(*kmsg.ProduceResponse), true, nil
		},
	}
}

func anyPartitionHas(req *kmsg.ProduceRequest, flags []Flag) bool {
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			for _, flag := range flags {
				if flag.In(&req.Topics[i].Partitions[j].UnknownTags) {
					return true
				}
			}
		}
	}
	return false
}

// errorOf returns the error of a call, if its carrier's response has a place for one.
func errorOf(resp kmsg.Response, hasAnswer bool) error {
	switch r := resp.(type) {
	case *kmsg.DescribeClusterResponse:
		return kerr.ErrorForCode(r.ErrorCode)
	case *kmsg.DescribeLogDirsResponse:
		return kerr.ErrorForCode(r.ErrorCode)
	case *kmsg.AlterShareGroupOffsetsResponse:
		return kerr.ErrorForCode(r.ErrorCode)
	case *kmsg.DescribeShareGroupOffsetsResponse:
		// A broker that does not know the call may answer NOT_COORDINATOR, which is no error of the call.
		if len(r.Groups) == 1 && (hasAnswer || r.Groups[0].ErrorCode == kerr.GroupAuthorizationFailed.Code) {
			return kerr.ErrorForCode(r.Groups[0].ErrorCode)
		}
	}
	return nil
}

func requestTags(carrier kmsg.Request) *kmsg.Tags {
	switch r := carrier.(type) {
	case *kmsg.DescribeClusterRequest:
		return &r.UnknownTags
	case *kmsg.ListOffsetsRequest:
		return &r.UnknownTags
	case *kmsg.DescribeLogDirsRequest:
		return &r.UnknownTags
	case *kmsg.AlterReplicaLogDirsRequest:
		return &r.UnknownTags
	case *kmsg.DescribeShareGroupOffsetsRequest:
		return &r.UnknownTags
	case *kmsg.AlterShareGroupOffsetsRequest:
		return &r.UnknownTags
	case *kmsg.ReadShareGroupStateSummaryRequest:
		return &r.UnknownTags
	}
	panic(fmt.Sprintf("extensions: add the carrier %T to requestTags", carrier))
}

func responseTags(carrier kmsg.Response) *kmsg.Tags {
	switch r := carrier.(type) {
	case *kmsg.DescribeClusterResponse:
		return &r.UnknownTags
	case *kmsg.ListOffsetsResponse:
		return &r.UnknownTags
	case *kmsg.DescribeLogDirsResponse:
		return &r.UnknownTags
	case *kmsg.AlterReplicaLogDirsResponse:
		return &r.UnknownTags
	case *kmsg.DescribeShareGroupOffsetsResponse:
		return &r.UnknownTags
	case *kmsg.AlterShareGroupOffsetsResponse:
		return &r.UnknownTags
	case *kmsg.ReadShareGroupStateSummaryResponse:
		return &r.UnknownTags
	}
	panic(fmt.Sprintf("extensions: add the carrier %T to responseTags", carrier))
}
