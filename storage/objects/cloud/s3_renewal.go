package cloud

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
)

// renewalPause follows a failed renewal while the old keys are valid.
const renewalPause = 5 * time.Second

// awsRenewal tells the SDK's cache when to ask a provider again. The cache makes one call at a time.
type awsRenewal struct {
	provider aws.CredentialsProvider
	last     aws.Credentials // with the provider's own expiry
}

// Retrieve gives lasting keys an expiry, because somebody may replace their file.
func (r *awsRenewal) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, err := r.provider.Retrieve(ctx)
	if err != nil {
		return keys, err
	}
	if r.last = keys; !keys.CanExpire && keys.Source != processcreds.ProviderName {
		keys = renewAfter(keys, rereadInterval)
	}
	return keys, nil
}

// HandleFailToRefresh keeps the old keys until they expire or the store refuses them.
func (r *awsRenewal) HandleFailToRefresh(_ context.Context, cached aws.Credentials, err error) (aws.Credentials, error) {
	if !cached.HasKeys() || r.last.Expired() {
		return aws.Credentials{}, err
	}
	return renewAfter(cached, renewalPause), nil
}

func renewAfter(keys aws.Credentials, pause time.Duration) aws.Credentials {
	keys.CanExpire, keys.Expires = true, time.Now().Add(pause+awsExpiryWindow)
	return keys
}
