package extensions

// AllConfigsTag of a resource in DescribeConfigs also asks for the keys that are otherwise returned only if they are
// set, such as gregor's own. Keys without an effect stay hidden.
const AllConfigsTag Flag = 1_000_091
