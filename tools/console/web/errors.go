package web

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/human"
)

type statusError struct {
	status int
	text   string
}

func (e statusError) Error() string { return e.text }

// NotFound returns the error for an address that names something that does not exist.
func NotFound(format string, args ...any) error {
	return statusError{http.StatusNotFound, fmt.Sprintf(format, args...)}
}

// Invalid returns the error for a wrong field or parameter. Its text names the fix.
func Invalid(format string, args ...any) error {
	return statusError{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

// Forbidden returns the error for something that the console's settings do not allow.
func Forbidden(format string, args ...any) error {
	return statusError{http.StatusForbidden, fmt.Sprintf(format, args...)}
}

// IsDenied reports whether the cluster's authorizer has refused a request.
func IsDenied(err error) bool {
	return isAny(err, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// statusOf returns the HTTP status and the heading for an error.
func statusOf(err error) (status int, title string) {
	status = http.StatusBadGateway
	if own, ok := errors.AsType[statusError](err); ok {
		status = own.status
	} else if refusal := schema.Status(err); IsDenied(err) || refusal == http.StatusForbidden || refusal == http.StatusUnauthorized {
		status = http.StatusForbidden
	} else if refusal == http.StatusNotFound || isAny(err, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.GroupIDNotFound, kerr.TransactionalIDNotFound) {
		status = http.StatusNotFound
	} else if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable || errors.As(err, new(human.UsageError)) {
		status = http.StatusBadRequest
	}
	return status, map[int]string{http.StatusBadRequest: "This does not work", http.StatusForbidden: "Not allowed",
		http.StatusNotFound: "Not found", http.StatusBadGateway: "The cluster has not answered"}[status]
}

// Explained returns err with the fixes that a command such as "topic describe" prints for it. It returns nil for nil.
func Explained(r *Request, commandName string, err error) error {
	if err == nil {
		return nil
	}
	return explainedError{cli.WithFixes(r.Context(), commandName, err), err}
}

type explainedError struct {
	text  string
	cause error
}

func (e explainedError) Error() string { return e.text }
func (e explainedError) Unwrap() error { return e.cause }
