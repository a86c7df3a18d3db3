package extensions

// AllConfigsTag of a resource in DescribeConfigs also asks for the keys that are otherwise returned only if they are
// set, such as gregor's own. Keys without an effect stay hidden.
const AllConfigsTag Flag = 1_000_091

// InheritedTag of a topic or a group in DescribeConfigs asks for the values that would apply without its own.
var InheritedTag = Tag[Inherited]{number: 1_000_331}

// Inherited contains what Kafka's synonyms omit, such as a retention that comes from log.retention.hours.
type Inherited struct {
	// Values has an entry for each key that the resource sets, unless that key has no default.
	Values map[string]string `json:"values,omitempty"`
}
