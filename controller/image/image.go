package image

import "github.com/gregorbroker/gregor/protocol/ids"

// Provenance identifies the part of the metadata log that an image contains.
type Provenance struct {
	// Last is the offset and the leader epoch of the last record. The offset of an empty image
	// is -1.
	Last ids.OffsetAndEpoch
	// AppendTime is when the leader appended the last record, in ms since 1970.
	AppendTime int64
}

// Image is the complete metadata at one offset. Its fields are never nil.
type Image struct {
	Provenance   Provenance
	Features     *Features
	Cluster      *Cluster
	Topics       *Topics
	Configs      *Configs
	ClientQuotas *ClientQuotas
	ProducerIDs  ProducerIDs
	ACLs         *ACLs
	Scram        *Scram
	Tokens       *Tokens
}

// Empty returns the image before the first record.
func Empty() *Image {
	return &Image{
		Provenance:   Provenance{Last: ids.OffsetAndEpoch{Offset: ids.NoOffset, Epoch: ids.NoEpoch}},
		Features:     &Features{},
		Cluster:      &Cluster{},
		Topics:       &Topics{},
		Configs:      &Configs{},
		ClientQuotas: &ClientQuotas{},
		ACLs:         &ACLs{},
		Scram:        &Scram{},
		Tokens:       &Tokens{},
	}
}

// IsEmpty reports whether the image contains no metadata.
func (i *Image) IsEmpty() bool {
	return i.Features.IsEmpty() && i.Cluster.IsEmpty() && i.Topics.Len() == 0 && i.Configs.Len() == 0 &&
		i.ClientQuotas.Len() == 0 && i.ProducerIDs == ProducerIDs{} && i.ACLs.Len() == 0 && i.Scram.Len() == 0 && i.Tokens.Len() == 0
}

// Publisher is called for every change of the metadata, in order, from one goroutine. The base image
// of the delta d is the image of the previous call; in the first call it is the empty image. The
// publisher may keep the image img and the delta d, but must not change them.
type Publisher func(d *Delta, img *Image)
