package kerberos

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/gregorbroker/gregor/internal/bytereader"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// Limits of a principal's name in a ticket cache. Real names are far below them.
const (
	maxNameComponents = 16
	maxNamePartBytes  = 1024
)

var errDamagedCache = errors.New("the ticket cache is damaged")

// readTicketCache asks the open file for its owner, so that nobody can replace the file after the check.
func readTicketCache(path string, mustBeOwn bool) ([]byte, error) {
	f, err := configs.OpenRegularFile(path, maxFileBytes)
	if err != nil {
		return nil, fmt.Errorf("%w: run kinit -c FILE:%s", err, path)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if mustBeOwn && !isOwn(info) {
		return nil, fmt.Errorf("%s belongs to another user: run kinit -c FILE:PATH with a path of your own, and set KRB5CCNAME to it", path)
	}
	return io.ReadAll(f)
}

// parseTicketCache returns the principal of a ticket cache, and its ticket-granting ticket. The ticket is nil if none
// is valid at the time now. The reader of gokrb5 is not used: it allocates as many elements as the file announces.
//
// A cache of version 3 or 4 has this format. Numbers are big-endian, and the digits are sizes in bytes:
//
//	cache      = 0x05 version:1 [length:2 header] principal credential...    only version 4 has the header
//	principal  = type:4 count:4 realm:data component:data...
//	credential = client:principal server:principal keytype:2 [keytype:2] key:data    version 3 repeats the type
//	             authtime:4 start:4 end:4 renew:4 skey:1 flags:4 addresses:list authdata:list ticket:data second:data
//	list       = count:4 (type:2 data)...
//	data       = length:4 bytes
func parseTicketCache(raw []byte, now time.Time) (owner name, granting *ticket, err error) {
	r := &cacheReader{Reader: bytereader.New(raw)}
	switch r.version = r.Number(2); r.version {
	case cacheVersion3:
	case cacheVersion4:
		r.Take(r.Number(2))
	default:
		return name{}, nil, errDamagedCache
	}
	owner = r.principal()
	wanted := name{[]string{"krbtgt", owner.realm}, owner.realm}
	for !r.Failed() && len(r.Rest()) > 0 {
		c := r.credential()
		if !r.Failed() && c.client.equal(owner) && c.server.equal(wanted) && now.Before(c.end) {
			granting = &ticket{client: owner, key: c.key, end: c.end}
			return owner, granting, withoutPanic(func() error { return granting.encrypted.Unmarshal(c.ticket) })
		}
	}
	if r.Failed() {
		return name{}, nil, errDamagedCache
	}
	return owner, nil, nil
}

// The first two bytes of a ticket cache.
const (
	cacheVersion3 = 0x0503
	cacheVersion4 = 0x0504
)

// cachedCredential is an entry of a ticket cache.
type cachedCredential struct {
	client, server name
	key            types.EncryptionKey
	end            time.Time
	ticket         []byte
}

// cacheReader reads the fields of a ticket cache.
type cacheReader struct {
	*bytereader.Reader
	version uint64
}

func (r *cacheReader) credential() (c cachedCredential) {
	c.client, c.server = r.principal(), r.principal()
	if r.version == cacheVersion3 {
		r.Number(2)
	}
	c.key = types.EncryptionKey{KeyType: int32(r.Number(2)), KeyValue: r.data()}
	r.Take(4 + 4) // authtime, start
	c.end = time.Unix(int64(r.Number(4)), 0)
	r.Take(4 + 1 + 4) // renew, skey, flags
	r.skipList()
	r.skipList()
	c.ticket = r.data()
	r.data()
	return c
}

func (r *cacheReader) principal() (n name) {
	r.Number(4)
	count := r.NumberAtMost(4, maxNameComponents)
	n.realm = r.namePart()
	for ; count > 0 && !r.Failed(); count-- {
		n.components = append(n.components, r.namePart())
	}
	return n
}

func (r *cacheReader) namePart() string {
	return string(r.Take(r.NumberAtMost(4, maxNamePartBytes)))
}

func (r *cacheReader) skipList() {
	for count := r.Number(4); count > 0 && !r.Failed(); count-- {
		r.Number(2)
		r.data()
	}
}

func (r *cacheReader) data() []byte { return r.Take(r.Number(4)) }
