package chart

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"
)

func certificateFor(t *testing.T, names ...string) string {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: names}
	encoded, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: encoded}))
}

func TestOnlyTheNamesOfTheFirstCertificateCount(t *testing.T) {
	chain := "subject=CN = kafka\n" + certificateFor(t, "Kafka.prod", "*.nodes.prod") + certificateFor(t, "issuer.prod")
	if err := CheckCertificate(chain, []string{"kafka.prod", "kafka-0.nodes.prod"}); err != nil {
		t.Error(err)
	}
	err := CheckCertificate(chain, []string{"issuer.prod", "kafka.prod", "a.b.nodes.prod"})
	if err == nil || err.Error() != "the certificate is not valid for issuer.prod, a.b.nodes.prod" {
		t.Errorf("got %v", err)
	}
	if CheckCertificate("no certificate", nil) == nil {
		t.Error("a text without a certificate passes")
	}
}
