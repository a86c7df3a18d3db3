package protobuf

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/gregorbroker/gregor/internal/lazyregexp"

	// These packages register the files that Confluent's clients import without a reference.
	_ "google.golang.org/genproto/googleapis/type/calendarperiod"
	_ "google.golang.org/genproto/googleapis/type/color"
	_ "google.golang.org/genproto/googleapis/type/date"
	_ "google.golang.org/genproto/googleapis/type/datetime"
	_ "google.golang.org/genproto/googleapis/type/dayofweek"
	_ "google.golang.org/genproto/googleapis/type/decimal"
	_ "google.golang.org/genproto/googleapis/type/expr"
	_ "google.golang.org/genproto/googleapis/type/fraction"
	_ "google.golang.org/genproto/googleapis/type/interval"
	_ "google.golang.org/genproto/googleapis/type/latlng"
	_ "google.golang.org/genproto/googleapis/type/money"
	_ "google.golang.org/genproto/googleapis/type/month"
	_ "google.golang.org/genproto/googleapis/type/phone_number"
	_ "google.golang.org/genproto/googleapis/type/postaladdress"
	_ "google.golang.org/genproto/googleapis/type/quaternion"
	_ "google.golang.org/genproto/googleapis/type/timeofday"
	_ "google.golang.org/protobuf/types/known/anypb"
	_ "google.golang.org/protobuf/types/known/apipb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/sourcecontextpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/typepb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"
)

const metaFile = "confluent/meta.proto"

var metaOption = lazyregexp.New(`\(\s*\.?confluent\.\w+_meta\s*\)`)

// imports returns the paths that f needs. Confluent reads its own options also without their import. They have the tags
// by which rules find the fields to mask, so a descriptor must not lose them.
func (s *Schema) imports(f *file) []string {
	meta := s.symbols["confluent.field_meta"]
	isImported := meta != nil && (meta.file.GetName() == f.GetName() || slices.Contains(f.Dependency, meta.file.GetName()))
	switch {
	case isImported || !metaOption.MatchString(f.text):
		return f.Dependency
	case meta != nil:
		return append(slices.Clip(f.Dependency), meta.file.GetName())
	}
	return append(slices.Clip(f.Dependency), metaFile)
}

// confluentFiles declares the names and numbers of the types that Confluent's clients have built in.
var confluentFiles = map[string]string{
	"confluent/type/decimal.proto": `syntax = "proto3"; package confluent.type;
		message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`,
	"confluent/type/variant.proto": `syntax = "proto3"; package confluent.type;
		message Variant { bytes metadata = 1; bytes value = 2; }`,
	metaFile: `syntax = "proto3"; package confluent; import "google/protobuf/descriptor.proto";
		message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
		message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
		extend google.protobuf.FileOptions { Meta file_meta = 1088; }
		extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
		extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
		extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
		extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`,
}

// googleFile returns a built-in file of Google, or nil.
func googleFile(path string) protoreflect.FileDescriptor {
	if !strings.HasPrefix(path, "google/protobuf/") && !strings.HasPrefix(path, "google/type/") {
		return nil
	}
	found, _ := protoregistry.GlobalFiles.FindFileByPath(path)
	return found
}

// addBuiltIns adds the built-in files that importer needs.
func (s *Schema) addBuiltIns(importer *file) (err error) {
	for _, path := range s.imports(importer) {
		var f *file
		switch text := confluentFiles[strings.Replace(path, "/types/", "/type/", 1)]; { // the Python client has this other folder
		case s.files[path] != nil:
		case text != "":
			f, err = s.addFile(path, text)
		case googleFile(path) != nil:
			f = &file{FileDescriptorProto: protodesc.ToFileDescriptorProto(googleFile(path)), ofGoogle: true}
			err = s.declareFile(f)
		}
		if err == nil && f != nil {
			err = s.resolveFile(f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
