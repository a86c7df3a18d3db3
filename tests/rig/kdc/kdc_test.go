package kdc

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"

	"github.com/gregorbroker/gregor/protocol/security/kerberos"
)

func ticketsOf(t *testing.T, k *KDC, principal, keytab string) *kerberos.Tickets {
	config, err := kerberos.ReadConfig(k.Config)
	if err != nil {
		t.Fatal(err)
	}
	return kerberos.NewTickets(config, kerberos.Credentials{Principal: principal, Keytab: keytab}, "kafka", 0)
}

// The library sends an empty list of padata unless its caller removes the list.
func TestLoginSendsNoEmptySequence(t *testing.T) {
	k := Start(t)
	k.NewKey("kafka/localhost")
	path := k.NewKey("alice")
	keys, keysErr := keytab.Load(path)
	conf, confErr := config.Load(k.Config)
	if err := errors.Join(keysErr, confErr); err != nil {
		t.Fatal(err)
	}
	library := client.NewWithKeytab("alice", Realm, keys, conf, client.DisablePAFXFAST(true))
	defer library.Destroy()
	if err := library.Login(); err == nil || !strings.Contains(err.Error(), "empty sequence") {
		t.Errorf("the library's own login: %v; want that the KDC refuses its empty sequence", err)
	}
	if _, err := ticketsOf(t, k, "alice", path).Start(t.Context(), "localhost"); err != nil {
		t.Errorf("gregor's login: %v; want a ticket", err)
	}
}

// A keytab that was made from a password has the right key, but often not the version of the KDC.
func TestKeytabWithAnotherVersion(t *testing.T) {
	k := Start(t)
	k.NewKey("kafka/localhost")
	keys, err := keytab.Load(k.NewKey("alice"))
	if err != nil {
		t.Fatal(err)
	}
	keys.Entries[0].KVNO = 1
	raw, err := keys.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ticketsOf(t, k, "alice", k.write("old.keytab", raw)).Start(t.Context(), "localhost"); err != nil {
		t.Error(err)
	}
}

// A key that the KDC refuses is not tried again for other hosts, because the KDC would lock the account. A new key is tried.
func TestRefusedKeyIsTriedOnce(t *testing.T) {
	k := Start(t)
	k.NewKey("kafka/localhost")
	path := Start(t).NewKey("alice")
	tickets := ticketsOf(t, k, "alice", path)
	for _, host := range []string{"127.0.0.1", "LOCALHOST", "Localhost"} {
		_, err := tickets.Start(t.Context(), host)
		if n := k.Refusals.Load(); err == nil || !strings.Contains(err.Error(), "PREAUTH_FAILED") || n != 2 { // a login has two requests
			t.Fatalf("%s: %v after %d requests", host, err, n)
		}
	}
	if err := os.Rename(k.NewKey("alice"), path); err != nil {
		t.Fatal(err)
	}
	if _, err := tickets.Start(t.Context(), "localhost"); err != nil {
		t.Error(err)
	}
}
