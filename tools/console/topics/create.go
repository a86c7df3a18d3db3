package topics

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func createForm(r *web.Request) (web.View, error) {
	return web.View{Title: "Create a topic", Parents: []web.Link{web.Topics}, Body: createFields(r)}, nil
}

func planCreate(r *web.Request) (web.Plan, error) {
	name := r.Field("name")
	partitions, err := count(r, "partitions", 32)
	replicas, otherErr := count(r, "replicas", 16)
	if err := cmp.Or(err, otherErr); err != nil {
		return web.Plan{}, err
	}
	pairs := configLines(r.Field("configs"))
	configs, err := topic.ParseConfigs(pairs)
	if err != nil {
		return web.Plan{}, web.Invalid("Configuration %v", err)
	}
	spec := topic.Spec(name, int32(partitions), int16(replicas), configs)
	result, err := topic.Create(r.Context(), r.Client, spec, topic.How{ValidateOnly: true})
	if err != nil {
		return web.Plan{}, web.Explained(r, "topic create", err)
	}
	c := web.Gregor("topic create", name).Flag("partitions", flagOf(partitions)).Flag("replicas", flagOf(replicas)).Flag("config", pairs...)
	preview := createPreview(name, max(result.NumPartitions, int32(partitions)), max(result.ReplicationFactor, int16(replicas)), configs)
	return web.Plan{Preview: preview, Commands: []web.Command{c}, Button: "Create topic", Next: web.TopicURL(name)}, nil
}

// count returns the number in a field, or -1 for an empty field, which means the broker's default.
func count(r *web.Request, field string, bits int) (int64, error) {
	if r.Field(field) == "" {
		return -1, nil
	}
	n, err := strconv.ParseInt(r.NumberField(field), 10, bits)
	if err != nil || n < 1 {
		return 0, web.Invalid("The number of %s must be from 1 to %s.", field, web.Number(int64(1)<<(bits-1)-1))
	}
	return n, nil
}

func flagOf(count int64) string {
	if count < 0 {
		return ""
	}
	return fmt.Sprint(count)
}

// configLines returns the pairs of a text that may be pasted from a properties file.
func configLines(text string) (pairs []string) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if key, value, ok := strings.Cut(line, "="); ok {
			line = strings.TrimSpace(key) + "=" + strings.TrimSpace(value)
		}
		if line != "" && line[0] != '#' {
			pairs = append(pairs, line)
		}
	}
	return pairs
}
