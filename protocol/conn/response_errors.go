package conn

import (
	"reflect"
	"sync"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errorField is a field of a response that is an error code, or that contains fields with error codes.
type errorField struct {
	index  int
	inner  []errorField // nil for an error code
	isList bool
}

// errorFields has, for each API key, the fields of the response that contain error codes. It is built
// once.
var errorFields = sync.OnceValue(func() (out []struct {
	response reflect.Type
	fields   []errorField
}) {
	for _, e := range apikey.All() {
		t := reflect.TypeOf(kmsg.ResponseForKey(int16(e.Key)))
		out = append(out, struct {
			response reflect.Type
			fields   []errorField
		}{t, errorFieldsOf(t.Elem())})
	}
	return out
})

func errorFieldsOf(t reflect.Type) (out []errorField) {
	for i := range t.NumField() {
		f := t.Field(i)
		switch {
		case f.Name == "ErrorCode" && f.Type.Kind() == reflect.Int16:
			out = append(out, errorField{index: i})
		case f.Type.Kind() == reflect.Struct:
			if inner := errorFieldsOf(f.Type); inner != nil {
				out = append(out, errorField{index: i, inner: inner})
			}
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			if inner := errorFieldsOf(f.Type.Elem()); inner != nil {
				out = append(out, errorField{index: i, inner: inner, isList: true})
			}
		}
	}
	return out
}

// countErrors counts the error codes in resp. Handlers that encode their responses call CountError
// instead.
func (c *Call) countErrors(resp kmsg.Response) {
	all := errorFields()
	if k := int(c.Header.Key); k >= 0 && k < len(all) {
		if v := reflect.ValueOf(resp); v.Type() == all[k].response {
			c.countErrorsIn(v.Elem(), all[k].fields)
			if c.failed && c.rejects(c.errorCode) {
				c.nameObjectIn(v.Elem(), all[k].fields)
			}
		}
	}
}

func (c *Call) countErrorsIn(v reflect.Value, fields []errorField) {
	for i := range fields {
		f := &fields[i]
		value := v.Field(f.index)
		switch {
		case f.inner == nil:
			if code := value.Int(); code != 0 {
				c.CountError(int16(code))
			}
		case f.isList:
			for j := range value.Len() {
				c.countErrorsIn(value.Index(j), f.inner)
			}
		default:
			c.countErrorsIn(value, f.inner)
		}
	}
}
