package produce

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/human"
)

// partSchema says how the key or the value is encoded.
type partSchema struct {
	part                      schema.Part
	flag                      string // that names the subject
	subject, version, message string
	number                    int
	encoder                   *schema.Encoder // nil if the part is written as it is
}

// schemaFlags are the flags that name the subjects.
var schemaFlags = [...]string{schema.Key: "key-schema", schema.Value: "schema"}

func (s *partSchema) register(cmd *cobra.Command, part schema.Part) {
	flag := schemaFlags[part]
	s.part, s.flag = part, flag
	cmd.Flags().StringVar(&s.subject, flag, "", "read each "+part.String()+" as JSON, and encode it with the schema of this `subject`")
	cmd.Flags().StringVar(&s.version, flag+"-version", "", "`number` of the version for --"+flag+" (default: the latest)")
	cmd.Flags().StringVar(&s.message, flag+"-message", "", "`name` of the Protobuf message for --"+flag+" (default: the first)")
}

func (s *partSchema) check(cmd *cobra.Command) (err error) {
	if s.subject == "" && (cmd.Flags().Changed(s.flag) || s.version+s.message != "") {
		return human.Usage("name a subject with --%s ('gregor schema list' shows them)", s.flag)
	}
	s.number, err = schema.ParseVersion(s.version)
	return err
}

// loadSchemas checks the flags for schemas, and fetches these.
func (f *flags) loadSchemas(cmd *cobra.Command) error {
	switch err := cmp.Or(f.key.check(cmd), f.value.check(cmd)); {
	case f.RegistryURL != "" && f.key.subject+f.value.subject == "":
		return human.Usage("--registry needs --schema or --key-schema")
	case err != nil || f.key.subject+f.value.subject == "":
		return err
	case f.key.subject != "" && f.input != "json" && f.keySeparator+f.keyField == "":
		return human.Usage("--key-schema needs keys: add --key-field, --key-separator or --input json")
	}
	r, err := cli.OpenRegistry(cmd.Context(), &f.Options)
	if err != nil {
		return err
	}
	defer r.Close()
	for _, s := range []*partSchema{&f.key, &f.value} {
		if s.subject != "" && err == nil {
			s.encoder, err = r.Encoder(cmd.Context(), s.subject, s.number)
		}
	}
	return err
}

// encode keeps a null.
func (s *partSchema) encode(text []byte) ([]byte, error) {
	if s.encoder == nil || text == nil {
		return text, nil
	}
	return s.encoder.Encode(text, s.message)
}

// decodedFrom is the field keySchema or valueSchema of a line of gregor consume --decode.
type decodedFrom struct {
	ID                  int32
	GUID, Type, Message string
}

// fromJSON returns the bytes for the key or value of a line. problem says why consume has not decoded it.
func (s *partSchema) fromJSON(raw json.RawMessage, from *decodedFrom, problem string) ([]byte, error) {
	switch {
	case raw == nil || string(raw) == "null" && from == nil:
		return nil, nil
	case s.encoder == nil && from != nil: // its id may mean another schema in this cluster
		return nil, fmt.Errorf("the %v is decoded; name its subject with --%s", s.part, s.flag)
	case s.encoder == nil:
		return parseContent(raw)
	case problem != "":
		return nil, fmt.Errorf("the %v is not decoded; write this line without --%s", s.part, s.flag)
	case from != nil && s.encoder.Type == schemas.Protobuf:
		return s.encoder.Encode(raw, cmp.Or(s.message, from.Message))
	}
	return s.encode(raw)
}

// withoutOldID removes the header with a schema id, which readers would prefer to the new id.
func (s *partSchema) withoutOldID(headers []batch.Header) []batch.Header {
	if s.encoder == nil {
		return headers
	}
	return slices.DeleteFunc(headers, func(h batch.Header) bool { return string(h.Key) == s.part.Header() })
}
