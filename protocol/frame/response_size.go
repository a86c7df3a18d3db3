package frame

import "github.com/twmb/franz-go/pkg/kmsg"

// estimateSize returns the approximate size of an encoded response in bytes, or 0 if there is no estimate for
// its type. Without an estimate the buffer grows in steps, which allocates about five times the size of a
// large response.
func estimateSize(resp kmsg.Response) (size int) {
	described, ok := resp.(*kmsg.DescribeConfigsResponse)
	if !ok {
		return 0
	}
	const perResource, perKey, perSynonym = 11, 14, 5 // the lengths, and the fields of fixed size
	for i := range described.Resources {
		r := &described.Resources[i]
		size += perResource + len(r.ResourceName) + textSize(r.ErrorMessage)
		for j := range r.Configs {
			c := &r.Configs[j]
			size += perKey + len(c.Name) + textSize(c.Value) + textSize(c.Documentation)
			for _, s := range c.ConfigSynonyms {
				size += perSynonym + len(s.Name) + textSize(s.Value)
			}
		}
	}
	return size + 8 // the throttle time and the number of resources
}

func textSize(s *string) int {
	if s == nil {
		return 0
	}
	return len(*s)
}
