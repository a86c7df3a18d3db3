package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/jsontree"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// schemaFileFlags describe the schema in a file.
type schemaFileFlags struct {
	format     string
	references []string
	normalize  bool
}

func (f *schemaFileFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.format, "type", "", "`format` of the schema: avro, protobuf or json (default: by the name and content of the file)")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil, "`name=subject[@version]`: where a type, an import or a $ref is registered; may be given several times")
	cmd.Flags().BoolVar(&f.normalize, "normalize", false, "ignore the order of properties, options and Protobuf fields")
}

// read returns the schema in a file, or in the standard input for "-". Its references may have the version Latest.
func (f *schemaFileFlags) read(cmd *cobra.Command, path string) (s sr.Schema, err error) {
	for _, given := range f.references {
		name, subject, _ := strings.Cut(given, "=")
		version := ""
		if at := strings.LastIndexByte(subject, '@'); at >= 0 {
			subject, version = subject[:at], subject[at+1:]
		}
		number, err := schema.ParseVersion(version)
		if err != nil || name == "" || subject == "" {
			return s, human.Usage("--reference %q: write name=subject or name=subject@version", given)
		}
		s.References = append(s.References, sr.SchemaReference{Name: name, Subject: subject, Version: number})
	}
	if s.Schema, err = readSchemaText(cmd, path); err != nil {
		return s, err
	}
	format := cmp.Or(schemas.Format(strings.ToUpper(f.format)), guessSchemaFormat(path, s.Schema))
	if format == "" || s.Type.UnmarshalText([]byte(format)) != nil {
		return s, human.Usage("name the format of %s with --type avro, --type protobuf or --type json", path)
	}
	return s, nil
}

func readSchemaText(cmd *cobra.Command, path string) (string, error) {
	in := cmd.InOrStdin()
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer file.Close()
		in = file
	}
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(command.Interruptible(cmd.Context(), in)), schemas.MaxSchemaBytes+1))
	switch {
	case err != nil:
		return "", err
	case len(text) > schemas.MaxSchemaBytes:
		return "", fmt.Errorf("%s has more than %d bytes, which is the limit for a schema", path, schemas.MaxSchemaBytes)
	case !utf8.Valid(text):
		return "", fmt.Errorf("%s is not UTF-8; save it as UTF-8", path)
	}
	// In a .proto file only LF ends a comment, so the first one would hide all later lines of a file with bare CRs.
	return strings.NewReplacer("\r\n", "\r\n", "\r", "\n").Replace(string(text)), nil
}

// guessSchemaFormat returns "" for a text such as {"type":"string"}, which is valid in two formats.
func guessSchemaFormat(path, text string) schemas.Format {
	v, _ := jsontree.Parse([]byte(text))
	switch extension, kind := strings.ToLower(filepath.Ext(path)), v.Get("type").Str(); {
	case extension == ".avsc" || kind == "record" || kind == "enum" || kind == "fixed" || v.Is(jsontree.String) || v.Is(jsontree.Array):
		return schemas.Avro
	case extension == ".proto":
		return schemas.Protobuf
	case extension == ".json" || kind == "object" || v.Get("$schema") != nil:
		return schemas.JSON
	case v == nil && strings.Contains(text, "message "):
		return schemas.Protobuf
	}
	return ""
}
