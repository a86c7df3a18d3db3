package rest

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// route is a request of the API. The words in capitals in its path are placeholders. A SUBJECT may be an alias, and a SCOPE
// is a subject or a context.
type route struct {
	method, path string
	operation    kmsg.ACLOperation // on the subject or scope
	needs        freshness
	handle       func(*call) (any, error)
}

// freshness says on which state a request may be answered.
type freshness int

const (
	currentState freshness = iota
	// anyState is for answers that only a deletion changes. While the topic cannot be read, the last state serves what it has.
	anyState
	noState
)

var routes = []route{
	{"GET", "", byHandler, noState, root},
	{"POST", "", byHandler, noState, root},
	{"GET", "v1/metadata/id", byHandler, noState, clusterID},
	{"GET", "v1/metadata/version", byHandler, noState, release},
	{"GET", "schemas/types", byHandler, noState, formats},
	{"GET", "schemas", byHandler, currentState, listSchemas},
	{"GET", "schemas/ids/ID", byHandler, anyState, schemaByID},
	{"GET", "schemas/ids/ID/schema", byHandler, anyState, textByID},
	{"GET", "schemas/ids/ID/subjects", byHandler, currentState, subjectsByID},
	{"GET", "schemas/ids/ID/versions", byHandler, currentState, versionsByID},
	{"GET", "schemas/guids/GUID", byHandler, anyState, schemaByID},
	{"GET", "schemas/guids/GUID/ids", byHandler, currentState, idsByGUID},
	{"GET", "subjects", byHandler, currentState, listSubjects},
	{"POST", "subjects/SUBJECT", opDescribe, anyState, lookUp},
	{"DELETE", "subjects/SUBJECT", opDelete, currentState, deleteSubject},
	{"GET", "subjects/SUBJECT/metadata", opDescribe, currentState, versionByMetadata},
	{"GET", "subjects/SUBJECT/versions", opDescribe, currentState, listVersions},
	{"POST", "subjects/SUBJECT/versions", opWrite, currentState, register},
	{"GET", "subjects/SUBJECT/versions/VERSION", opDescribe, anyState, getVersion},
	{"DELETE", "subjects/SUBJECT/versions/VERSION", opDelete, currentState, deleteVersion},
	{"GET", "subjects/SUBJECT/versions/VERSION/schema", opDescribe, anyState, textOfVersion},
	{"GET", "subjects/SUBJECT/versions/VERSION/referencedby", opDescribe, currentState, referrers},
	{"POST", "compatibility/subjects/SUBJECT/versions", opDescribe, currentState, checkCompatibility},
	{"POST", "compatibility/subjects/SUBJECT/versions/VERSION", opDescribe, currentState, checkCompatibility},
	{"GET", "contexts", byHandler, currentState, listContexts},
	{"DELETE", "contexts/CONTEXT", opAlterConfigs, currentState, deleteContext},
	{"GET", "config", opDescribe, currentState, getConfig},
	{"PUT", "config", opAlterConfigs, currentState, setConfig},
	{"DELETE", "config", opAlterConfigs, currentState, deleteConfig},
	{"GET", "config/SCOPE", opDescribe, currentState, getConfig},
	{"PUT", "config/SCOPE", opAlterConfigs, currentState, setConfig},
	{"DELETE", "config/SCOPE", opAlterConfigs, currentState, deleteConfig},
	{"GET", "mode", opDescribe, currentState, getMode},
	{"PUT", "mode", opAlterConfigs, currentState, setMode},
	{"DELETE", "mode", opAlterConfigs, currentState, deleteMode},
	{"GET", "mode/SCOPE", opDescribe, currentState, getMode},
	{"PUT", "mode/SCOPE", opAlterConfigs, currentState, setMode},
	{"DELETE", "mode/SCOPE", opAlterConfigs, currentState, deleteMode},
}

// findRoute also sets the values of the path. http.ServeMux would redirect some subjects, and answer unknown paths without JSON.
func (c *call) findRoute() (*route, error) {
	// URL.EscapedPath would turn %2F into a slash if the path also has a character that should have been escaped.
	words := strings.FieldsFunc(cmp.Or(c.request.URL.RawPath, c.request.URL.EscapedPath()), func(r rune) bool { return r == '/' })
	for i := range words {
		words[i], _ = url.PathUnescape(words[i]) // net/http has refused invalid paths
	}
	if len(words) > 2 && words[0] == "contexts" {
		c.context, words = contextPrefix(words[1]), words[2:]
	}
	status := http.StatusNotFound
	for i := range routes {
		r := &routes[i]
		if c.path = r.match(words); c.path == nil {
			continue
		}
		if method := c.request.Method; r.method == method || r.method == http.MethodGet && method == http.MethodHead {
			return r, nil
		}
		status = http.StatusMethodNotAllowed
	}
	return nil, statusError(status)
}

// match returns the values of the placeholders, or nil.
func (r *route) match(words []string) map[string]string {
	if len(words) > 0 && !strings.HasPrefix(r.path, words[0]) {
		return nil
	}
	values, rest := map[string]string{}, r.path
	for _, word := range words {
		var want string
		if want, rest, _ = strings.Cut(rest, "/"); want != "" && unicode.IsUpper(rune(want[0])) {
			values[want] = word
		} else if !strings.EqualFold(want, word) {
			return nil
		}
	}
	if rest != "" {
		return nil
	}
	return values
}

// contextPrefix accepts eu, .eu and :.eu: for the same context.
func contextPrefix(name string) string {
	return subjects.Qualify(":."+strings.TrimPrefix(strings.Trim(name, ":"), ".")+":", "")
}

type object = map[string]any

func root(*call) (any, error) { return object{}, nil }

func formats(*call) (any, error) {
	return []schemas.Format{schemas.JSON, schemas.Protobuf, schemas.Avro}, nil
}

func release(c *call) (any, error) { return object{"version": c.Version, "commitId": ""}, nil }

func clusterID(c *call) (any, error) {
	return object{"id": "", "scope": object{"path": []string{}, "clusters": object{"kafka-cluster": c.ClusterID, "schema-registry-cluster": "schema-registry"}}}, nil
}
