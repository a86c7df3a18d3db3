package batch

import "hash/crc32"

// Checksum verifies a batch or an old message that is read in parts.
type Checksum struct {
	table       *crc32.Table
	sum, stored uint32
}

// NewChecksum begins with the first bytes, of which there must be at least MinLegacySize.
func NewChecksum(first View) Checksum {
	if IsLegacy(first) {
		return Checksum{crc32.IEEETable, crc32.ChecksumIEEE(first[atMagic:]), uint32(first.int32(LogOverhead))}
	}
	return Checksum{castagnoli, first.checksum(), first.CRC()}
}

// Add takes the next bytes.
func (c *Checksum) Add(b []byte) { c.sum = crc32.Update(c.sum, c.table, b) }

// Matches reports whether the bytes so far have the CRC of the header.
func (c Checksum) Matches() bool { return c.sum == c.stored }
