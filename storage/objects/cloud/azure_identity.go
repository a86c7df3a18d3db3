package cloud

import (
	"cmp"
	"context"
	"net/url"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"github.com/gregorbroker/gregor/storage/objects"
)

// azureIdentity returns the SDK's default chain of identities of Microsoft Entra ID.
func azureIdentity(s *objects.Settings, c *client, endpoint *url.URL) azcore.TokenCredential {
	const fix = "set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or " + objects.SettingPrefix + azureKeyKey
	if endpoint.Scheme != "https" && !isLoopback(endpoint) {
		s.Fail("there is no key for Azure, and an identity needs an endpoint with https: %s", fix)
	}
	source, _ := s.FirstVariable("AZURE_CLIENT_SECRET", "AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_FEDERATED_TOKEN_FILE")
	switch {
	case source != "" && (s.Variable("AZURE_TENANT_ID") == "" || s.Variable("AZURE_CLIENT_ID") == ""): // the chain would go on to another identity
		s.Fail("the identity is incomplete: set AZURE_TENANT_ID and AZURE_CLIENT_ID too, or unset %s", source)
	case source == "" && isLoopback(endpoint) && s.Variable("IDENTITY_ENDPOINT") == "":
		// A store on loopback is a test's, and must not make gregor ask a cloud's metadata service.
		s.Fail("there are no credentials for Azure: %s", fix)
	}
	s.Secrets.Add(s.Variable("AZURE_CLIENT_SECRET"))
	s.Secrets.Add(s.Variable("IDENTITY_HEADER"))
	source = cmp.Or(source, "Azure's default identities (outside Azure, "+fix+")")
	credential, err := azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{
		ClientOptions: azcore.ClientOptions{Transport: c.forCredentials(), Telemetry: policy.TelemetryOptions{Disabled: true}},
		// Instance discovery would ask Microsoft's public cloud whether it knows the authority that the operator has named.
		DisableInstanceDiscovery: true,
	})
	if err != nil {
		s.Fail("%s: %w", source, err)
	}
	return azureTokens{source, credential, s.Secrets}
}

// azureTokens records tokens as secrets, and names their source in errors. The SDK caches and renews them.
type azureTokens struct {
	source     string
	credential azcore.TokenCredential
	hidden     *objects.Secrets
}

func (t azureTokens) GetToken(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	token, err := t.credential.GetToken(ctx, o)
	if err != nil {
		return token, noCredentials(t.source, err)
	}
	t.hidden.Add(token.Token)
	return token, nil
}
