package kerberos

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/jcmturner/gokrb5/v8/types"
)

// Limits of a principal's name in a ticket cache. Real names are far below them.
const (
	maxNameComponents = 16
	maxNamePartBytes  = 1024
)

var errDamagedCache = errors.New("the ticket cache is damaged")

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
	r := &cacheReader{rest: raw}
	switch r.version = r.uint16(); r.version {
	case cacheVersion3:
	case cacheVersion4:
		r.take(uint32(r.uint16()))
	default:
		return name{}, nil, errDamagedCache
	}
	owner = r.principal()
	wanted := name{[]string{"krbtgt", owner.realm}, owner.realm}
	for !r.damaged && len(r.rest) > 0 {
		c := r.credential()
		if !r.damaged && c.client.equal(owner) && c.server.equal(wanted) && now.Before(c.end) {
			granting = &ticket{client: owner, key: c.key, end: c.end}
			return owner, granting, withoutPanic(func() error { return granting.encrypted.Unmarshal(c.ticket) })
		}
	}
	if r.damaged {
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

// cacheReader reads the fields of a ticket cache. After it has found damage, all fields are empty.
type cacheReader struct {
	rest    []byte
	version uint16
	damaged bool
}

func (r *cacheReader) credential() (c cachedCredential) {
	c.client, c.server = r.principal(), r.principal()
	if r.version == cacheVersion3 {
		r.uint16()
	}
	c.key = types.EncryptionKey{KeyType: int32(r.uint16()), KeyValue: r.data()}
	r.take(4 + 4) // authtime, start
	c.end = time.Unix(int64(r.uint32()), 0)
	r.take(4 + 1 + 4) // renew, skey, flags
	r.skipList()
	r.skipList()
	c.ticket = r.data()
	r.data()
	return c
}

func (r *cacheReader) principal() (n name) {
	r.uint32()
	count := r.uint32()
	r.require(count <= maxNameComponents)
	n.realm = r.namePart()
	for ; count > 0 && !r.damaged; count-- {
		n.components = append(n.components, r.namePart())
	}
	return n
}

func (r *cacheReader) namePart() string {
	size := r.uint32()
	r.require(size <= maxNamePartBytes)
	return string(r.take(size))
}

func (r *cacheReader) skipList() {
	for count := r.uint32(); count > 0 && !r.damaged; count-- {
		r.uint16()
		r.data()
	}
}

func (r *cacheReader) data() []byte { return r.take(r.uint32()) }

func (r *cacheReader) uint16() uint16 {
	if b := r.take(2); !r.damaged {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (r *cacheReader) uint32() uint32 {
	if b := r.take(4); !r.damaged {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// take returns the next bytes without a copy.
func (r *cacheReader) take(size uint32) (b []byte) {
	if r.require(int64(size) <= int64(len(r.rest))); !r.damaged {
		b, r.rest = r.rest[:size], r.rest[size:]
	}
	return b
}

func (r *cacheReader) require(condition bool) { r.damaged = r.damaged || !condition }
