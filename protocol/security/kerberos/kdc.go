package kerberos

import (
	"crypto/hmac"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
)

// Credentials say how a client proves its identity to the KDC. With both a ticket cache and a keytab, the cache is
// tried first.
type Credentials struct {
	Principal   string // may be "" with a ticket cache
	Keytab      string // path; "" for none
	TicketCache string // path of a file that kinit has written; "" for none
	// CacheMustBeOwn is for a ticket cache in a directory where any user can create it, and so choose who logs in.
	CacheMustBeOwn bool
}

// kdcClient requests tickets from the KDC. It reads the credentials again for each one, so they may be replaced.
type kdcClient struct {
	config  *Config
	who     Credentials
	service string

	mu      sync.Mutex // held during a login with the keytab, so that the logins for many hosts try a wrong key once
	refused refusedKey
}

// refusedKey is a key that the KDC has refused.
type refusedKey struct {
	key []byte
	at  time.Time
	err error
}

// retryRefusedKeyAfter is long because KDCs lock an account after a few wrong keys. A new key is tried at once.
const retryRefusedKeyAfter = 10 * time.Minute

// ticketFor requests a ticket for the service on a host.
func (k *kdcClient) ticketFor(host string) (t *ticket, err error) {
	service := []string{k.service, k.config.canonicalHost(host)}
	err = withoutPanic(func() error {
		granting, err := k.grantingTicket()
		if err != nil {
			return err
		}
		for _, realm := range k.config.realmsOf(service[1], granting.client.realm) {
			if t, err = k.serviceTicket(granting, name{service, realm}); err == nil {
				return checkKey(t.key)
			}
		}
		return err
	})
	return t, err
}

// serviceTicket requests a ticket for a service. If it is in another realm, this realm must trust that of the client.
func (k *kdcClient) serviceTicket(granting *ticket, service name) (t *ticket, err error) {
	if own := granting.client.realm; service.realm != own {
		if granting, err = k.exchange(granting, name{[]string{"krbtgt", service.realm}, own}); err != nil {
			return nil, err
		}
	}
	return k.exchange(granting, service)
}

// grantingTicket returns a ticket-granting ticket of the client's realm.
func (k *kdcClient) grantingTicket() (*ticket, error) {
	if k.who.TicketCache != "" {
		if t, err := k.fromCache(); err == nil || k.who.Keytab == "" {
			return t, err
		}
	}
	if k.who.Keytab == "" {
		return nil, errors.New("the login module has no credentials: add useKeyTab=true, keyTab and principal, or useTicketCache=true")
	}
	return k.fromKeytab()
}

func (k *kdcClient) fromCache() (*ticket, error) {
	path := k.who.TicketCache
	raw, err := readTicketCache(path, k.who.CacheMustBeOwn)
	if err != nil {
		return nil, err
	}
	owner, granting, err := parseTicketCache(raw, time.Now())
	if err != nil {
		return nil, fmt.Errorf("%s is damaged or is not a ticket cache: run kinit", path)
	}
	if wanted, err := parseName(k.who.Principal, k.config.DefaultRealm()); k.who.Principal != "" && (err != nil || !wanted.equal(owner)) {
		return nil, fmt.Errorf("%s has the tickets of %q: run kinit %s", path, owner, k.who.Principal)
	}
	if granting == nil {
		return nil, fmt.Errorf("%s has no valid ticket of %q: run kinit", path, owner)
	}
	return granting, nil
}

func (k *kdcClient) fromKeytab() (*ticket, error) {
	owner, err := parseName(k.who.Principal, k.config.DefaultRealm())
	if err != nil {
		return nil, err
	}
	keys, err := readKeys(k.who.Keytab, owner)
	if err != nil {
		return nil, err
	}
	keys = newestKeys(keys)
	k.mu.Lock()
	defer k.mu.Unlock()
	key := keys.Entries[0].Key.KeyValue
	if hmac.Equal(key, k.refused.key) && time.Since(k.refused.at) < retryRefusedKeyAfter {
		return nil, k.refused.err
	}
	t, err := k.logIn(owner, keys)
	if version, found := missingVersion(err); found { // Java also uses its newest key then
		for i := range keys.Entries {
			keys.Entries[i].KVNO = version
		}
		t, err = k.logIn(owner, keys)
	}
	if err == nil {
		return t, nil
	}
	err = fmt.Errorf("log in to the KDC as %s with %s: %w", owner, k.who.Keytab, err)
	if strings.Contains(err.Error(), "KDC_ERR_PREAUTH_FAILED") { // the library's errors are only text
		k.refused = refusedKey{key, time.Now(), err}
	}
	return nil, err
}

// missingVersion returns the key version of the KDC's reply if the keytab has no key with this number. This is usual
// for keytabs that were made from a password of Active Directory.
func missingVersion(err error) (version uint32, found bool) {
	_, rest, _ := strings.Cut(fmt.Sprint(err), " kvno: ")
	_, err = fmt.Sscan(rest, &version)
	return version, err == nil && version > 0
}

// logIn requests a ticket-granting ticket.
func (k *kdcClient) logIn(owner name, keys *keytab.Keytab) (*ticket, error) {
	cl := k.libraryClient(owner, keys)
	defer cl.Destroy()
	req, err := messages.NewASReqForTGT(owner.realm, cl.Config, owner.wire())
	if err != nil {
		return nil, err
	}
	req.ReqBody.EType = preferredTypes(keys)
	req.PAData = nil // the library would send an empty list, which RFC 4120 (section 5.4.1) excludes and ApacheDS refuses
	reply, err := cl.ASExchange(owner.realm, req, 0)
	return ticketIn(&reply.KDCRepFields, owner), err
}

// exchange requests a ticket for a service with a ticket-granting ticket of the service's realm.
func (k *kdcClient) exchange(granting *ticket, service name) (*ticket, error) {
	cl := k.libraryClient(granting.client, keytab.New())
	defer cl.Destroy()
	cl.Config.LibDefaults.Canonicalize = true // the KDC may refer the client to the realm of the service (RFC 6806)
	_, reply, err := cl.TGSREQGenerateAndExchange(service.wire(), service.realm, granting.encrypted, granting.key, false)
	if err != nil {
		return nil, fmt.Errorf("request a ticket for %s: %w", service, err)
	}
	return ticketIn(&reply.KDCRepFields, granting.client), nil
}

func (k *kdcClient) libraryClient(owner name, keys *keytab.Keytab) *client.Client {
	// Active Directory does not answer the negotiation of FAST as the library expects.
	return client.NewWithKeytab(strings.Join(owner.components, "/"), owner.realm, keys, k.config.forLibrary(), client.DisablePAFXFAST(true))
}

func ticketIn(reply *messages.KDCRepFields, owner name) *ticket {
	return &ticket{client: owner, encrypted: reply.Ticket, key: reply.DecryptedEncPart.Key, end: reply.DecryptedEncPart.EndTime}
}

// canonicalHost returns the host name for a service principal, as Kafka's Java client finds it. An address is replaced
// with its name, and a short name is completed with its domain.
func (c *Config) canonicalHost(host string) string {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	isAddress := net.ParseIP(host) != nil
	if !isAddress && c.isOff("dns_canonicalize_hostname") {
		return host
	}
	addresses, err := net.LookupHost(host)
	if err != nil {
		return host
	}
	names, _ := net.LookupAddr(addresses[0])
	if len(names) == 0 {
		return host
	}
	full := strings.ToLower(strings.TrimSuffix(names[0], "."))
	if !isAddress && !strings.HasPrefix(full, host+".") {
		return host
	}
	if confirmed, _ := net.LookupHost(full); !slices.Contains(confirmed, addresses[0]) { // the owner of an address can give it any name
		return host
	}
	return full
}
