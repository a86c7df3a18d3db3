package schema

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tools/human"
)

// Encoder writes keys or values with one version of a subject.
type Encoder struct {
	Version
	parsed *schemas.Schema
}

// Encoder fetches a version and its references. It refuses a version whose rules may mask or encrypt, because it runs none.
func (r *Registry) Encoder(ctx context.Context, subject string, number int) (*Encoder, error) {
	var found struct {
		sr.SubjectSchema
		RuleSet *subjects.RuleSet `json:"ruleSet"` // that of package sr lacks the encoding rules
	}
	version := strconv.Itoa(number)
	if number == Latest {
		version = "latest"
	}
	err := r.api.Do(ctx, http.MethodGet, "/subjects/"+url.PathEscape(subject)+"/versions/"+version, nil, &found)
	if err != nil {
		return nil, r.explain(err)
	}
	e := &Encoder{Version: versionOf(found.SubjectSchema)}
	if rule, transforms := found.RuleSet.TransformsWrites(); transforms {
		return nil, fmt.Errorf("version %d of %s has the rule %q, which may mask or encrypt fields, and gregor runs no rules: "+
			"write with a serializer that does", e.Version.Version, human.Text(subject), rule)
	}
	e.parsed, err = r.Parse(ctx, e.Version)
	return e, err
}

// Encode returns the schema id and the payload for a JSON value. message names a Protobuf message; "" is the first.
func (e *Encoder) Encode(value []byte, message string) ([]byte, error) {
	data, err := e.parsed.Encode(schemas.AppendID(nil, int32(e.ID)), value, message)
	if err != nil {
		return nil, fmt.Errorf("version %d of %s: %w", e.Version.Version, e.Subject, err)
	}
	return data, nil
}
