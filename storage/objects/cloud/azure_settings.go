package cloud

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/gregorbroker/gregor/storage/objects"
)

const (
	azureAccountKey    = "azure.account.name"
	azureKeyKey        = "azure.account.key"
	azureSASKey        = "azure.sas.token"
	azureEndpointKey   = "azure.endpoint.url"
	azureConnectionKey = "azure.connection.string"
)

// azureAccess is an account with the secret that opens it, if there is one.
type azureAccess struct {
	source                      string // of the secret
	account, endpoint, key, sas string
}

func openAzure(s *objects.Settings) objects.Store {
	access, a := readAzureAccess(s), &azure{}
	name := "azure://" + access.account + "/" + s.Bucket()
	a.client = newClient(s, a.explain)
	a.uploader = uploader{service: a, partBytes: s.Number("azure.upload.block.size", 100<<10, math.MaxInt32-1), maxParts: 50_000}
	if access.account == "" && (access.endpoint == "" || access.key != "") {
		s.Fail("the storage account is not named: set %s", s.Name(azureAccountKey))
	}
	endpoint := s.Endpoint(s.Name(azureEndpointKey), cmp.Or(access.endpoint, "https://"+access.account+".blob.core.windows.net"))
	if endpoint == nil {
		return nil
	}
	var err error
	if a.sdk, err = a.newSDK(s, access, endpoint); err != nil {
		s.Fail("%w", err)
	}
	if access.endpoint != "" {
		name += " at " + endpoint.String()
	}
	return &bucket{name: name, service: a, client: a.client}
}

func (a *azure) newSDK(s *objects.Settings, access azureAccess, endpoint *url.URL) (*container.Client, error) {
	address, options := endpoint.String()+"/"+s.Bucket(), a.options(endpoint)
	switch {
	case access.key != "":
		key, err := container.NewSharedKeyCredential(access.account, s.Secrets.Add(access.key))
		if err != nil {
			return nil, fmt.Errorf("the account key in %s is not Base64: copy it again from the storage account", access.source)
		}
		return container.NewClientWithSharedKeyCredential(address, key, options)
	case access.sas != "":
		// A token that somebody has decoded has + in its signature, and no token has a space.
		sas, err := url.ParseQuery(strings.ReplaceAll(strings.TrimPrefix(access.sas, "?"), "+", "%2B"))
		if err != nil || s.Secrets.Add(sas.Get("sig")) == "" {
			return nil, fmt.Errorf("the SAS token in %s is malformed: write sv=…&sig=…", access.source)
		}
		return container.NewClientWithNoCredential(address+"?"+sas.Encode(), options)
	}
	return container.NewClient(address, azureIdentity(s, a.client, endpoint), options)
}

// readAzureAccess takes the secret from the settings, or else from the variables of Azure's command line.
func readAzureAccess(s *objects.Settings) azureAccess {
	s.AtMostOne(azureConnectionKey, azureSASKey)
	s.AtMostOne(azureConnectionKey, azureKeyKey)
	s.AtMostOne(azureConnectionKey, azureEndpointKey)
	given := azureAccess{account: s.Word(azureAccountKey), endpoint: s.Text(azureEndpointKey), key: s.Text(azureKeyKey), sas: s.Text(azureSASKey)}
	source, connection := s.Name(azureConnectionKey), s.Text(azureConnectionKey)
	switch {
	case given.key != "": // the plugin too prefers it to a SAS token
		given.source = s.Name(azureKeyKey)
	case given.sas != "":
		given.source = s.Name(azureSASKey)
	case connection == "":
		if source, connection = s.FirstVariable("AZURE_STORAGE_CONNECTION_STRING"); connection != "" {
			break
		}
		if given.source, given.key = s.FirstVariable("AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"); given.key == "" {
			given.source, given.sas = s.FirstVariable("AZURE_STORAGE_SAS_TOKEN")
		}
	}
	if connection == "" {
		return given
	}
	found := parseAzureConnection(s, source, connection)
	if found.account != "" && given.account != "" && found.account != given.account {
		s.Fail("%s and %s name different accounts: correct one of them", source, s.Name(azureAccountKey))
	}
	found.account, found.endpoint = cmp.Or(found.account, given.account), cmp.Or(given.endpoint, found.endpoint)
	return found
}

func parseAzureConnection(s *objects.Settings, source, text string) azureAccess {
	fields := map[string]string{}
	for field := range strings.SplitSeq(text, ";") {
		name, value, _ := strings.Cut(field, "=")
		fields[strings.ToLower(strings.TrimSpace(name))] = strings.TrimSpace(value)
	}
	a := azureAccess{source: source, account: fields["accountname"], endpoint: fields["blobendpoint"], key: fields["accountkey"], sas: fields["sharedaccesssignature"]}
	if a.endpoint == "" && a.account != "" {
		a.endpoint = cmp.Or(fields["defaultendpointsprotocol"], "https") + "://" + a.account + ".blob." + cmp.Or(fields["endpointsuffix"], "core.windows.net")
	}
	if a.key+a.sas == "" || a.endpoint == "" || a.account != "" && !objects.IsWord(a.account) {
		s.Fail("%s is malformed: it needs AccountName or BlobEndpoint, and AccountKey or SharedAccessSignature", source)
	}
	s.Endpoint("the endpoint in "+source, a.endpoint)
	return a
}
