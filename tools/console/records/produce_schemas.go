package records

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// suggestionTimeout limits the search for a topic's subjects, without which the form works too.
const suggestionTimeout = 2 * time.Second

// topicSubjects has the subjects that are named after a topic; one that does not exist is "".
type topicSubjects struct{ key, value string }

// findSubjects returns nil if there is no registry.
func findSubjects(r *web.Request, topic string) *topicSubjects {
	if r.PostForm.Has("schema") { // the fields show the input
		return new(topicSubjects)
	} else if len(r.PostForm) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), suggestionTimeout)
	defer cancel()
	registry, err := r.OpenRegistry(ctx)
	if errors.Is(err, schema.ErrNoRegistry) {
		return nil
	} else if err != nil {
		return new(topicSubjects)
	}
	key, _ := registry.Version(ctx, topic+"-key", schema.Latest)
	value, _ := registry.Version(ctx, topic+"-value", schema.Latest)
	return &topicSubjects{key.Subject, value.Subject}
}

// encodable returns a key or value for an inputLine. If the field with the name of the flag has a subject, it checks
// the text against the latest version, and adds that version to the command.
func (n *newRecord) encodable(r *web.Request, command *web.Command, flag string, text *string) (any, error) {
	subject, message := r.Field(flag), r.Field(flag+"-message")
	switch {
	case text == nil:
		return nil, nil
	case subject == "":
		return *text, nil
	case strings.TrimSpace(*text) == "null": // the command would write a tombstone
		return nil, web.Invalid("For null, clear the key, or use the box \"Null value\".")
	}
	registry, err := r.OpenRegistry(r.Context())
	if err != nil {
		return nil, err
	}
	encoder, err := registry.Encoder(r.Context(), subject, schema.Latest)
	if err != nil {
		return nil, err
	}
	if _, err := encoder.Encode([]byte(*text), message); err != nil {
		return nil, web.Invalid("This does not match %v.", err)
	}
	n.schemas = append(n.schemas, schema.Version{Subject: subject, Version: encoder.Version.Version})
	*command = command.Flag(flag, subject).Flag(flag+"-version", web.ID(encoder.Version.Version)).Flag(flag+"-message", message)
	return json.RawMessage(*text), nil
}
