package records

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// registryTimeout limits each question to the registry, because a console prepares one preview of a record at a time.
const registryTimeout = 5 * time.Second

// plainField is the box with which the user allows text in a topic that has subjects, or may have some.
var plainField = web.Field{Name: "plain", Label: "Write text without a schema", Help: "Consumers that expect a schema cannot read it."}

// topicSubjects has the subjects that are named after a topic; one that does not exist is "".
type topicSubjects struct {
	key, value string
	err        error // why they are not known
}

// suggestSubjects returns nil if the form needs no fields for schemas.
func suggestSubjects(r *web.Request, topic string) *topicSubjects {
	if r.PostForm.Has("schema") { // the fields show the input
		return new(topicSubjects)
	}
	return findSubjects(r, topic)
}

// findSubjects returns nil if there is no registry.
func findSubjects(r *web.Request, topic string) *topicSubjects {
	ctx, cancel := context.WithTimeout(r.Context(), registryTimeout)
	defer cancel()
	registry, err := r.OpenRegistry(ctx)
	if errors.Is(err, schema.ErrNoRegistry) {
		if err = r.Health().Incomplete(); err == nil { // a broker that is down may serve it
			return nil
		}
	}
	existing := func(subject string) string {
		if err == nil {
			_, err = registry.Version(ctx, subject, schema.Latest)
		}
		if err == nil {
			return subject
		} else if schema.Status(err) == http.StatusNotFound {
			err = nil
		}
		return ""
	}
	found := topicSubjects{key: existing(topic + "-key"), value: existing(topic + "-value")}
	if err != nil {
		found.err = fmt.Errorf("it is not known whether the records of %s need a schema: %w", topic, err)
	}
	return &found
}

// checkPlainText returns an error if a key or value without a subject may need one.
func (n *newRecord) checkPlainText(r *web.Request, topic string) error {
	isPlainKey, isPlainValue := n.Key != nil && r.Field("key-schema") == "", n.Value != nil && r.Field("schema") == ""
	if !isPlainKey && !isPlainValue || r.Field(plainField.Name) != "" {
		return nil
	}
	switch found := findSubjects(r, topic); {
	case found == nil:
		return nil
	case found.err != nil:
		return errors.Join(found.err, fmt.Errorf("if the topic has no schema, choose %q", plainField.Label))
	case isPlainKey && found.key != "":
		return web.Invalid("The keys of this topic have the subject %s. Name it, or choose %q.", found.key, plainField.Label)
	case isPlainValue && found.value != "":
		return web.Invalid("The values of this topic have the subject %s. Name it, or choose %q.", found.value, plainField.Label)
	}
	return nil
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
	ctx, cancel := context.WithTimeout(r.Context(), registryTimeout)
	defer cancel()
	registry, err := r.OpenRegistry(ctx)
	if err != nil {
		return nil, err
	}
	encoder, err := registry.Encoder(ctx, subject, schema.Latest)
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
