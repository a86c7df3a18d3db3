package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
	pb "google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// The parser needs some hundred bytes per token, and much more for deep nesting.
const (
	maxTokens    = 200_000 // of a schema with its references
	maxNesting   = 32
	maxNameBytes = 500
	// maxDescriptorDepth leaves room for a field, its options and their features in the innermost message.
	maxDescriptorDepth = maxNesting + 4
)

var (
	errNoDescriptor    = errors.New("the schema is base64, but not of a FileDescriptorProto: send that or the text of a .proto file")
	errLargeDescriptor = fmt.Errorf("the descriptor has too many elements, or is nested deeper than %d levels: split the file", maxNesting)
)

// file is a parsed file. Its descriptor has the names of types as they were written.
type file struct {
	*pb.FileDescriptorProto
	text     string
	ofGoogle bool          // it is built in, and has no text
	source   parser.Result // nil if the descriptor was not parsed from text
	flaw     error
	messages []*symbol

	hasPlaceholder map[*pb.DescriptorProto]bool
	mapFirst       string // see Schema.MapFirst
}

func (s *Schema) addFile(path, text string) (*file, error) {
	if encoded, err := base64.StdEncoding.DecodeString(text); err == nil {
		if text, err = s.printDescriptor(path, encoded); err != nil {
			return nil, err
		}
	}
	if err := checkLimits(text, &s.tokens); err != nil {
		return nil, err
	}
	f, err := parseText(path, text)
	if err != nil {
		return nil, err
	}
	return f, s.declareFile(f)
}

// printDescriptor returns the text of an encoded FileDescriptorProto.
func (s *Schema) printDescriptor(path string, encoded []byte) (string, error) {
	p := printer{file: &file{FileDescriptorProto: &pb.FileDescriptorProto{}}}
	// Two bytes can be a message that takes some hundred in memory, so the scanner measures the descriptor first.
	scan := scanner{compiled: &compiled{types: dynamicpb.NewTypes(new(protoregistry.Files))}, estimates: true}
	err := scan.message(p.ProtoReflect().Descriptor(), encoded, maxMessageDepth-maxDescriptorDepth)
	if errors.Is(err, errTooLarge) || errors.Is(err, errTooDeep) {
		return "", errLargeDescriptor
	}
	decoder := proto.UnmarshalOptions{RecursionLimit: 2 * maxNesting, Resolver: new(protoregistry.Types)}
	if err != nil || decoder.Unmarshal(encoded, p.FileDescriptorProto) != nil {
		return "", errNoDescriptor
	}
	if path == mainFile {
		s.descriptorName = p.GetName()
	}
	text := p.print()
	if !p.hasUnknownOptions {
		return text, nil
	}
	// Custom options can be decoded only with their definitions, which this file or its imports have.
	if checkLimits(text, &s.tokens) != nil || s.addBuiltIns(p.file) != nil {
		return text, nil
	}
	p.Name, p.text = &path, text
	if c, err := s.compile(p.file); err == nil {
		s.tokens += c.tokens
		if decoder.Resolver = c.types; decoder.Unmarshal(encoded, p.FileDescriptorProto) == nil {
			text = p.print()
		}
	}
	return text, nil
}

// split yields the words, strings, comments and other bytes of a text.
func split(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for length := 1; text != ""; text, length = text[length:], 1 {
			switch c := text[0]; {
			case strings.HasPrefix(text, "//"):
				line, _, _ := strings.Cut(text, "\n")
				length = len(line)
			case strings.HasPrefix(text, "/*"):
				_, rest, _ := strings.Cut(text[2:], "*/")
				length = len(text) - len(rest)
			case c == '"' || c == '\'':
				for ; length < len(text) && text[length] != c && text[length] != '\n'; length++ {
					if text[length] == '\\' {
						length++
					}
				}
				length = min(length+1, len(text))
			case isWordByte(c):
				for length < len(text) && isWordByte(text[length]) {
					length++
				}
			}
			if !yield(text[:length]) {
				return
			}
		}
	}
}

// checkLimits scans text without parsing it, and adds the number of its tokens to tokens.
func checkLimits(text string, tokens *int) error {
	depth, dots := 0, 0
	for token := range split(text) {
		switch token {
		case " ", "\t", "\r", "\n":
			continue
		case "{", "[", "<":
			depth, dots = depth+1, 0
		case "}", "]", ">":
			depth = max(0, depth-1)
		case ".":
			dots++
		case ";", ",", ":":
			dots = 0
		}
		switch *tokens++; {
		case *tokens > maxTokens:
			return fmt.Errorf("the schema and its references have more than %d tokens", maxTokens)
		case depth > maxNesting || dots > 2*maxNesting:
			return fmt.Errorf("the schema is nested deeper than %d levels", maxNesting)
		case len(token) > maxNameBytes && isWordByte(token[0]):
			return errLongName(token)
		}
	}
	return nil
}

// breakLongLines keeps the library's time linear: for each problem, also a tolerated one, it counts the columns of the line.
func breakLongLines(text string) string {
	const maxColumns = 1000
	var out strings.Builder
	column := 0
	for token := range split(text) {
		out.WriteString(token)
		if column += len(token); token == "\n" {
			column = 0
		} else if column > maxColumns && strings.Contains(";,{}", token) {
			out.WriteByte('\n')
			column = 0
		}
	}
	return out.String()
}

func errLongName(name string) error {
	return fmt.Errorf("the name %.40s… has more than %d bytes", name, maxNameBytes)
}

func isWordByte(c byte) bool {
	return c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// Parts of the parser's messages. Confluent accepts the tolerated files, and prints map_entry itself.
// The fatal ones leave the descriptor incomplete. Each other message is a flaw.
var (
	tolerated = []string{"map_entry option", "first value of enum", "already imported", "allow_alias", "at least one", "is using", "overlap", "default values are", "label 'required'"}
	fatal     = []string{"syntax value", "edition", "tag number", "nesting", "range", "package"}
)

func parseText(path, text string) (*file, error) {
	tree, err := parser.Parse(path, strings.NewReader(breakLongLines(text)), reporter.NewHandler(nil))
	if err != nil {
		return nil, withLine(err)
	}
	f := &file{text: text, hasPlaceholder: map[*pb.DescriptorProto]bool{}}
	classify := func(problem reporter.ErrorWithPos) error {
		mentions := func(part string) bool { return strings.Contains(problem.Unwrap().Error(), part) }
		if slices.ContainsFunc(tolerated, mentions) {
			return nil
		}
		if f.flaw == nil {
			f.flaw = withLine(problem)
		}
		if slices.ContainsFunc(fatal, mentions) {
			return problem
		}
		return nil
	}
	f.source, err = parser.ResultFromAST(tree, true, reporter.NewHandler(reporter.NewReporter(classify, nil)))
	if err != nil && !errors.Is(err, reporter.ErrInvalidSource) {
		return nil, withLine(err)
	}
	f.FileDescriptorProto = f.source.FileDescriptorProto()
	f.MessageType = f.inIndexOrder(f.MessageType)
	return f, nil
}

func withLine(err error) error {
	if problem, ok := errors.AsType[reporter.ErrorWithPos](err); ok {
		return fmt.Errorf("line %d, column %d: %w", problem.Start().Line, problem.Start().Col, problem.Unwrap())
	}
	return err
}

func (f *file) isProto2() bool { return f.GetSyntax() == "" || f.GetSyntax() == "proto2" }

func inOneof(field *pb.FieldDescriptorProto) bool {
	return field.OneofIndex != nil && !field.GetProto3Optional()
}

// label returns the word before a field's type, or "".
func (f *file) label(field *pb.FieldDescriptorProto) string {
	switch {
	case field.GetLabel() == pb.FieldDescriptorProto_LABEL_REPEATED:
		return "repeated"
	case field.GetLabel() == pb.FieldDescriptorProto_LABEL_REQUIRED:
		return "required"
	case field.GetProto3Optional() || f.isProto2() && !inOneof(field):
		return "optional"
	}
	return ""
}

func typeName(field *pb.FieldDescriptorProto) string {
	if field.GetTypeName() != "" {
		return field.GetTypeName()
	}
	return strings.ToLower(strings.TrimPrefix(field.GetType().String(), "TYPE_"))
}
