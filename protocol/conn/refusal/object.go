package refusal

import (
	"go.uber.org/zap"
)

// Kinds of objects.
const (
	Topic           = "topic"
	Partition       = "partition"
	Group           = "group"
	TransactionalID = "transactional_id"
)

// Object is what a rejected request is about. It is only logged, because a reader of reports may lack the permission to
// describe it. The zero value is no object.
type Object struct {
	Kind, Name string // the key and the value of the log's field
	Operation  string // that the authorizer has denied; "" for other rejections
}

// Fields returns the object's part of a log line.
func (o Object) Fields() (fields []zap.Field) {
	if o.Name != "" {
		fields = append(fields, zap.String(o.Kind, o.Name))
	}
	if o.Operation != "" {
		fields = append(fields, zap.String("operation", o.Operation))
	}
	return fields
}
