package login

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

func TestTokenLoginSendsExtensions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("abc"), 0o600); err != nil {
		t.Fatal(err)
	}
	firstMessage := func(options string) (string, error) {
		v, _ := configs.Resolve(map[string]string{"sasl.oauthbearer.token.endpoint.url": "file:" + file,
			"sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " + options + ";"})
		login, err := scope{values: v, mechanism: sasl.OAuthBearer}.client()
		if err != nil {
			return "", err
		}
		client, err := login.Start(t.Context(), "host")
		if err != nil {
			return "", err
		}
		message, err := client(nil)
		return strings.ReplaceAll(string(message), "\x01", "^"), err
	}
	const want = "n,,^auth=Bearer abc^identityPoolId=p^logicalCluster=c-1^^"
	if got, err := firstMessage(`extension_logicalCluster="c-1" extension_identityPoolId="p" scope="s"`); got != want || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	for _, bad := range []string{`extension_auth="x"`, `extension_a_b="x"`, `extension_a=""`} {
		if _, err := firstMessage(bad); err == nil || !strings.Contains(err.Error(), "an extension needs") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}
