package conn

import (
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// namedObject is the object to which an error code of a response refers.
type namedObject struct {
	code int16
	refusal.Object
}

// NameObject says what an error code of the response is about, for the log. The first object of a code is kept. Only
// handlers that encode their responses need it, and the authorizer, because no response names the operation.
func (c *Call) NameObject(code int16, o refusal.Object) {
	if named := c.object.Load(); c.rejects(code) && (named == nil || named.code != code) {
		o.Name = shortened(o.Name) // also a copy of the request's memory
		c.object.Store(&namedObject{code, o})
	}
}

// rejects reports whether a healthy client does not get this error code.
func (c *Call) rejects(code int16) bool {
	return usage.FixOf(extensions.Refusal{Key: int16(c.Header.Key), Code: code}) != ""
}

// rejectedObject returns the object of the response's error code; the zero value if it is not known.
func (c *Call) rejectedObject() refusal.Object {
	if named := c.object.Load(); named != nil && named.code == c.errorCode {
		return named.Object
	}
	return refusal.Object{}
}

// nameObjectIn finds the object of a rejection in the response, or else in the request.
func (c *Call) nameObjectIn(resp reflect.Value, fields []errorField) {
	o, _ := findObject(resp, fields, c.errorCode)
	if o.Name == "" && c.req != nil {
		o = objectOf(reflect.ValueOf(c.req).Elem())
	}
	c.NameObject(c.errorCode, o)
}

// findObject returns the innermost named part of a response that contains the error code.
func findObject(v reflect.Value, fields []errorField, code int16) (o refusal.Object, isFound bool) {
	isFound = slices.ContainsFunc(fields, func(f errorField) (has bool) {
		switch value := v.Field(f.index); {
		case f.inner == nil:
			has = value.Int() == int64(code)
		case f.isList:
			for i := 0; i < value.Len() && !has; i++ {
				o, has = findObject(value.Index(i), f.inner, code)
			}
		default:
			o, has = findObject(value, f.inner, code)
		}
		return has
	})
	if isFound && o.Name == "" {
		o = objectOf(v)
	}
	return o, isFound
}

// objectFields are the fields of kmsg's messages that name an object, each with its kind.
var objectFields = [][2]string{
	{"Topic", refusal.Topic}, {"TopicID", "topic_id"}, {"Group", refusal.Group}, {"GroupID", refusal.Group},
	{"TransactionalID", refusal.TransactionalID}, {"ResourceName", "resource"}, {"Key", "key"},
}

func objectOf(v reflect.Value) refusal.Object {
	for _, f := range objectFields {
		switch value := reflect.Indirect(v.FieldByName(f[0])); {
		case !value.IsValid() || value.IsZero():
		case value.Kind() == reflect.String:
			return refusal.Object{Kind: f[1], Name: value.String()}
		case value.Type() == reflect.TypeFor[[16]byte]():
			return refusal.Object{Kind: f[1], Name: ids.UUID(value.Interface().([16]byte)).String()}
		}
	}
	return refusal.Object{}
}

// DeniedObject describes an operation that the authorizer has denied.
func DeniedObject(op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) refusal.Object {
	return refusal.Object{Kind: strings.ToLower(t.String()), Name: shortened(name), Operation: op.String()}
}
