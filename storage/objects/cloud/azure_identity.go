package cloud

import (
	"context"
	"fmt"
	"net/url"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/storage/objects"
)

// azureIdentity selects an identity of Microsoft Entra ID, in the order of Azure's DefaultAzureCredential. That chain
// itself is unsafe: it silently replaces a broken service principal by the identity of the machine.
func azureIdentity(s *objects.Settings, c *client, endpoint *url.URL) azcore.TokenCredential {
	const fix = "set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or " + objects.SettingPrefix + azureKeyKey
	if endpoint.Scheme != "https" && !isLoopback(endpoint) {
		s.Fail("there is no key for Azure, and an identity needs an endpoint with https: %s", fix)
	}
	options := azcore.ClientOptions{Transport: c.forCredentials(), Telemetry: policy.TelemetryOptions{Disabled: true}}
	options.Cloud.ActiveDirectoryAuthorityHost = s.Variable("AZURE_AUTHORITY_HOST")
	source, credential, err := azureApplication(s, options)
	if source == "" {
		// A store on loopback is a test's, and must not make gregor ask a cloud's metadata service.
		if isLoopback(endpoint) && s.Variable("IDENTITY_ENDPOINT") == "" {
			s.Fail("there are no credentials for Azure: %s", fix)
			return nil
		}
		managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: options}
		if id := s.Variable("AZURE_CLIENT_ID"); id != "" {
			managed.ID = azidentity.ClientID(id)
		}
		s.Secrets.Add(s.Variable("IDENTITY_HEADER"))
		source = "the managed identity (outside Azure, " + fix + ")"
		credential, err = azidentity.NewManagedIdentityCredential(managed)
	}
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

// azureApplication returns the credential of a service principal or of a workload identity. The source is empty if the
// environment has neither.
func azureApplication(s *objects.Settings, options azcore.ClientOptions) (source string, credential azcore.TokenCredential, err error) {
	source, value := s.FirstVariable("AZURE_CLIENT_SECRET", "AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_FEDERATED_TOKEN_FILE")
	tenant, id := s.Variable("AZURE_TENANT_ID"), s.Variable("AZURE_CLIENT_ID")
	if source != "" && (tenant == "" || id == "") {
		return source, nil, fmt.Errorf("the identity is incomplete: set AZURE_TENANT_ID and AZURE_CLIENT_ID too, or unset %s", source)
	}
	// Instance discovery would ask Microsoft's public cloud whether it knows the authority that the operator has named.
	switch source {
	case "AZURE_CLIENT_SECRET":
		credential, err = azidentity.NewClientSecretCredential(tenant, id, s.Secrets.Add(value),
			&azidentity.ClientSecretCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
	case "AZURE_FEDERATED_TOKEN_FILE":
		credential, err = azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{
			ClientOptions: options, DisableInstanceDiscovery: true, TenantID: tenant, ClientID: id, TokenFilePath: value})
	case "AZURE_CLIENT_CERTIFICATE_PATH":
		file, err := textfile.ReadBytes(value, textfile.MaxSettingsBytes)
		if err != nil {
			return source, nil, err
		}
		certificates, key, err := azidentity.ParseCertificates(file, []byte(s.Variable("AZURE_CLIENT_CERTIFICATE_PASSWORD")))
		if err != nil {
			return source, nil, err
		}
		credential, err = azidentity.NewClientCertificateCredential(tenant, id, certificates, key,
			&azidentity.ClientCertificateCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
		return source, credential, err
	}
	return source, credential, err
}
