package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

const (
	// maxBodyBytes leaves room for the escapes in the largest schema.
	maxBodyBytes = 4 * schemas.MaxSchemaBytes
	// maxFieldBytes limits all fields except the schema's text, because they need much more memory when they are decoded.
	maxFieldBytes = 256 << 10
	// At most maxLargeBodies requests with more than smallBodyBytes are in memory.
	smallBodyBytes, maxLargeBodies = 16 << 10, 8
)

var mediaTypes = []string{"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"}

func statusError(status int) error {
	return subjects.Errorf(subjects.Code(status), "HTTP %d %s", status, http.StatusText(status))
}

// negotiate returns the type of the response, also with an error.
func negotiate(h http.Header) (string, error) {
	chosen, best := mediaTypes[0], 0.0
	for item := range strings.SplitSeq(cmp.Or(strings.Join(h.Values("Accept"), ","), "*/*"), ",") {
		name, parameters, _ := mime.ParseMediaType(item) // an invalid item matches nothing
		if strings.HasPrefix(name, "*") || name == "application/*" {
			name = mediaTypes[0]
		}
		if weight, _ := strconv.ParseFloat(cmp.Or(parameters["q"], "1"), 64); weight > best && slices.Contains(mediaTypes, name) {
			chosen, best = name, weight
		}
	}
	if best == 0 {
		return chosen, statusError(http.StatusNotAcceptable)
	}
	return chosen, nil
}

// readBody returns the body in UTF-8.
func readBody(r *http.Request) ([]byte, error) {
	name, _, _ := mime.ParseMediaType(cmp.Or(r.Header.Get("Content-Type"), mediaTypes[0]))
	if !slices.Contains(mediaTypes, name) && name != "application/octet-stream" {
		return nil, statusError(http.StatusUnsupportedMediaType)
	}
	body, err := io.ReadAll(io.LimitReader(textfile.NewReader(r.Body), maxBodyBytes+1))
	switch {
	case err != nil:
		return nil, subjects.Errorf(http.StatusBadRequest, "The body cannot be read: %v", err)
	case len(body) > maxBodyBytes:
		return nil, subjects.Errorf(subjects.TooLarge, "The request has more than %d bytes: a schema may have %d.", maxBodyBytes, schemas.MaxSchemaBytes)
	case !utf8.Valid(body):
		return nil, subjects.Errorf(http.StatusBadRequest, "The body has invalid characters: send it as UTF-8.")
	}
	return body, nil
}

// decode reads a body that must be a JSON object.
func (c *call) decode(into any) error {
	var text struct{ Schema json.RawMessage }
	if len(c.body) > maxFieldBytes && json.Valid(c.body) && (json.Unmarshal(c.body, &text) != nil || len(c.body)-len(text.Schema) > maxFieldBytes) {
		return subjects.Errorf(subjects.TooLarge, "The fields beside the schema have more than %d bytes: shorten them.", maxFieldBytes)
	}
	err := json.Unmarshal(c.body, into)
	wrong, isJSON := errors.AsType[*json.UnmarshalTypeError](err)
	switch body := bytes.TrimSpace(c.body); {
	case err != nil && !isJSON && len(body) > 0:
		return subjects.Errorf(http.StatusBadRequest, "The body is not JSON: %v", err)
	case !bytes.HasPrefix(body, []byte("{")):
		return subjects.Errorf(http.StatusUnprocessableEntity, "The body must be a JSON object.")
	case err != nil:
		return subjects.Errorf(http.StatusUnprocessableEntity, "The field %s has the wrong type: it needs %s, not %.50s.",
			strings.TrimPrefix(wrong.Field, "Schema."), cmp.Or(jsonKinds[wrong.Type.Kind()], "an object"), wrong.Value)
	}
	return nil
}

var jsonKinds = map[reflect.Kind]string{reflect.String: "a string", reflect.Bool: "true or false", reflect.Int32: "a whole number of 32 bits", reflect.Slice: "an array"}

// rawText is a reply that is sent as it is.
type rawText string

// list is a reply that is encoded one element at a time, because it may have all schemas.
type list iter.Seq[any]

// page returns the elements that the parameters offset and limit select.
func page[T any](c *call, all iter.Seq[T]) (any, error) {
	offset, err1 := strconv.Atoi(cmp.Or(c.query.Get("offset"), "0"))
	limit, err2 := strconv.Atoi(cmp.Or(c.query.Get("limit"), "-1"))
	if err1 != nil || err2 != nil || offset < 0 {
		return nil, subjects.Errorf(http.StatusBadRequest, "The parameter offset or limit is invalid: give whole numbers, and no negative offset.")
	}
	return list(func(yield func(any) bool) {
		n := -offset
		for element := range all {
			if n++; n > 0 && (!yield(element) || n == limit) {
				return
			}
		}
	}), nil
}

// respond ignores the errors of writes, which mean that the client has left.
func respond(w http.ResponseWriter, reply any, err error) {
	if err != nil {
		code := cmp.Or(subjects.CodeOf(err), subjects.StoreFailed)
		status := code.Status()
		if status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", `Basic realm="schema registry", charset="UTF-8"`)
		}
		w.WriteHeader(status)
		reply = subjects.Error{Code: code, Message: err.Error()}
	}
	switch reply := reply.(type) {
	case nil:
		w.WriteHeader(http.StatusNoContent)
	case rawText:
		_, _ = io.WriteString(w, string(reply))
	case list:
		_, _ = io.WriteString(w, "[")
		separator := ""
		for element := range reply {
			if _, err := fmt.Fprintf(w, "%s%s", separator, subjects.Marshal(element)); err != nil {
				return
			}
			separator = ","
		}
		_, _ = io.WriteString(w, "]")
	default:
		_, _ = w.Write(subjects.Marshal(reply))
	}
}
