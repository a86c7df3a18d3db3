package scripts

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tools/admin"
)

// explain returns the message that a Java client shows for an error. This is the broker's message or,
// if there is none, the text of the error code.
func explain(err error, fromBroker string) string {
	var k *kerr.Error
	var b *admin.Error
	switch {
	case fromBroker != "":
		return fromBroker
	case errors.As(err, &b):
		return b.Message
	case errors.As(err, &k):
		return k.Description
	}
	return err.Error()
}

// exceptions has the names of Java classes for error codes, without the ending Exception. It contains only names that
// cannot be derived from the error code.
var exceptions = map[string]string{
	"CORRUPT_MESSAGE": "CorruptRecord", "DELEGATION_TOKEN_AUTH_DISABLED": "DelegationTokenDisabled", "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED": "UnsupportedByAuthentication",
	"DUPLICATE_SEQUENCE_NUMBER": "DuplicateSequence", "INVALID_CONFIG": "InvalidConfiguration", "INVALID_PRODUCER_ID_MAPPING": "InvalidPidMapping",
	"INVALID_TRANSACTION_TIMEOUT": "InvalidTxnTimeout", "KAFKA_STORAGE_ERROR": "KafkaStorage", "MESSAGE_TOO_LARGE": "RecordTooLarge", "NON_EMPTY_GROUP": "GroupNotEmpty",
	"OUT_OF_ORDER_SEQUENCE_NUMBER": "OutOfOrderSequence", "RECORD_LIST_TOO_LARGE": "RecordBatchTooLarge", "REQUEST_TIMED_OUT": "Timeout",
	"SASL_AUTHENTICATION_FAILED": "SaslAuthentication", "TOPIC_ALREADY_EXISTS": "TopicExists", "UNKNOWN_SERVER_ERROR": "UnknownServer",
}

// exceptionClass returns the full name of the Java class for an error code.
func exceptionClass(k *kerr.Error) string {
	class := exceptions[k.Message]
	if class == "" {
		name := strings.NewReplacer("_EXCEPTION", "", "AUTHORIZATION_FAILED", "AUTHORIZATION").Replace(k.Message)
		for word := range strings.SplitSeq(strings.ToLower(name), "_") {
			class += capitalized(word)
		}
	}
	return "org.apache.kafka.common.errors." + class + "Exception"
}

// exception returns the text that Java prints for an error: the class and the message.
func exception(err error, fromBroker string) string {
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		return exceptionClass(k) + ": " + explain(err, fromBroker)
	}
	return err.Error()
}

// each returns the errors that errors.Join has joined, the error itself, or nothing for nil.
func each(err error) (out []error) {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok && err != nil {
		return []error{err}
	}
	if ok {
		for _, e := range joined.Unwrap() {
			out = append(out, each(e)...)
		}
	}
	return out
}

func noJavaClass(class string) error {
	return fmt.Errorf("gregor has no Java class %s: use Apache Kafka's own script", class)
}

// inJava replaces the texts of error codes in an error by what Java prints for them. Unlike exception, it keeps the
// names of partitions and brokers around them. It returns nil for nil.
func inJava(err error) error {
	var out []error
	for _, e := range each(err) {
		text := e.Error()
		if k, ok := errors.AsType[*kerr.Error](e); ok {
			text = strings.NewReplacer(k.Error(), exception(k, ""), k.Message+":", exceptionClass(k)+":").Replace(text)
		}
		out = append(out, errors.New(text))
	}
	return errors.Join(out...)
}
