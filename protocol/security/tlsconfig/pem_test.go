package tlsconfig

import (
	"encoding/pem"
	"os"
	"reflect"
	"strings"
	"testing"
)

// OpenSSL has written the same private key with the encryption of PKCS12, with AES, and
// without encryption.
func TestPrivateKeysOfOpenSSL(t *testing.T) {
	text, err := os.ReadFile("testdata/one_key_three_times.pem")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"lines": string(text), "one line": strings.ReplaceAll(string(text), "\n", " ")} {
		blocks := pemBlocks(text, "PRIVATE KEY")
		if len(blocks) != 3 {
			t.Fatalf("%s: %d keys", name, len(blocks))
		}
		want, err := pemPrivateKey(blocks[2], "")
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range blocks[:2] {
			if got, err := pemPrivateKey(b, "password-of-the-test"); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %v", name, err)
			}
			for _, wrong := range []string{"", "password"} {
				if _, err := pemPrivateKey(b, wrong); err == nil {
					t.Errorf("%s: the key was read with the password %q", name, wrong)
				}
			}
		}
	}
}

// A client can send a key with AlterConfigs. Scrypt is refused, because its parameters can ask for any amount of memory.
func TestOtherEncryptionsOfOpenSSL(t *testing.T) {
	for file, accepted := range map[string]bool{"testdata/pbes2_des3.pem": true, "testdata/scrypt.pem": false} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ParsePrivateKey(string(text), "secret"); (err == nil) != accepted {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func FuzzDecryptKey(f *testing.F) {
	text, err := os.ReadFile("testdata/one_key_three_times.pem")
	if err != nil {
		f.Fatal(err)
	}
	for _, b := range pemBlocks(string(text), "PRIVATE KEY") {
		f.Add(b.Bytes)
	}
	f.Add([]byte("\x30\x1a\x30\x14\x06\x0a\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x01\x01\x30\x06\x04\x01s\x02\x01\x01\x04\x02ab")) // RC4
	f.Fuzz(func(_ *testing.T, der []byte) {
		_, _ = pemPrivateKey(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}, "x")
	})
}
