package cloud

import (
	"cmp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/gregorbroker/gregor/storage/objects"
)

// awsOptions are the options of Amazon's tools that say where requests go. A variable precedes the same key of the profile.
type awsOptions struct {
	set     *objects.Settings
	profile awsProfile
}

// value returns an option, and what to call it in a message.
func (o awsOptions) value(variable, key string) (name, value string) {
	if name, value := o.set.FirstVariable(variable); value != "" {
		return name, value
	}
	return key + " of the AWS profile " + o.profile.name, o.profile.options[key]
}

func (o awsOptions) enabled(variable, key string) bool {
	_, value := o.value(variable, key)
	return strings.EqualFold(value, "true")
}

// endpoint returns the address that is configured for a service such as "s3", or "". The order is that of Amazon's tools:
// the service's variable, the variable for all services, the profile's services section, and the profile.
func (o awsOptions) endpoint(service string) (name, address string) {
	if o.enabled("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "ignore_configured_endpoint_urls") {
		return "", ""
	}
	if name, address = o.set.FirstVariable("AWS_ENDPOINT_URL_"+strings.ToUpper(service), "AWS_ENDPOINT_URL"); address != "" {
		return name, address
	}
	if section := o.profile.options["services"]; section != "" {
		services := readSection(o.profile.configFiles, "services "+section)
		if len(services) == 0 { // the requests would go to Amazon instead
			o.set.Fail("the AWS profile %s names the section [services %s], which is missing or empty: add it", o.profile.name, section)
		}
		if address = services[service+".endpoint_url"]; address != "" {
			return "endpoint_url of " + service + " in [services " + section + "]", address
		}
	}
	return "endpoint_url of the AWS profile " + o.profile.name, o.profile.options["endpoint_url"]
}

// variant selects among Amazon's own endpoints of a service. With a configured address it selects nothing, as in Amazon's
// command line; the SDK would refuse each request.
func (o awsOptions) variant(service string, hasAddress bool) (aws.FIPSEndpointState, aws.DualStackEndpointState) {
	fips, dualStack := aws.FIPSEndpointStateDisabled, aws.DualStackEndpointStateDisabled
	if hasAddress {
		return fips, dualStack
	}
	if o.enabled("AWS_USE_FIPS_ENDPOINT", "use_fips_endpoint") {
		fips = aws.FIPSEndpointStateEnabled
	}
	_, general := o.value("AWS_USE_DUALSTACK_ENDPOINT", "use_dualstack_endpoint")
	if strings.EqualFold(cmp.Or(o.profile.options[service+".use_dualstack_endpoint"], general), "true") {
		dualStack = aws.DualStackEndpointStateEnabled
	}
	return fips, dualStack
}
