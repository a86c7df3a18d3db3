package frame

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sizePrefix is the length in bytes of a frame's size.
const sizePrefix = 4

// codeUnsupportedVersion is Kafka's error code UNSUPPORTED_VERSION. This package must know it, because
// a response with this code is decoded differently.
const codeUnsupportedVersion = 35

// DecodeRequest checks and decodes the body of a request. Strings are copies, byte slices alias body.
// For an unknown version of ApiVersions it returns an empty request of version 0. The caller must
// answer this request with UnsupportedApiVersions.
func DecodeRequest(h Header, body []byte) (kmsg.Request, error) {
	req := newRequest(h.Key, h.Version)
	if req == nil {
		return nil, fmt.Errorf("%w %d", ErrUnsupportedKey, int16(h.Key))
	}
	if h.IsUnknownApiVersions() {
		return req, nil
	}
	size, err := checkRequest(h, body)
	if err != nil {
		return nil, err
	}
	req.SetVersion(h.Version)
	if err := req.ReadFrom(body[:size:size]); err != nil {
		return nil, fmt.Errorf("%w: %v version %d: %w", ErrMalformed, h.Key, h.Version, err)
	}
	return req, nil
}

// IsUnknownApiVersions reports whether the request is an ApiVersions request of an unknown version.
// Clients that are newer than gregor begin with such a request.
func (h *Header) IsUnknownApiVersions() bool {
	e, _ := apikey.Lookup(apikey.ApiVersions)
	return h.Key == apikey.ApiVersions && !e.Exists(h.Version)
}

// UnsupportedApiVersions returns the response to an ApiVersions request of an unknown version. It
// has version 0, an error code, and the supported versions of ApiVersions.
func UnsupportedApiVersions() *kmsg.ApiVersionsResponse {
	e, _ := apikey.Lookup(apikey.ApiVersions)
	key := kmsg.NewApiVersionsResponseApiKey()
	key.ApiKey, key.MinVersion, key.MaxVersion = int16(e.Key), e.Min, e.MaxStable
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = codeUnsupportedVersion
	resp.ApiKeys = append(resp.ApiKeys, key)
	return resp
}

// AppendResponse appends a response of the given version, with its size and header.
func AppendResponse(dst []byte, key apikey.Key, version int16, correlation int32, resp kmsg.Response) []byte {
	start := len(dst)
	dst = AppendResponseHeader(dst, key, version, correlation)
	resp.SetVersion(version)
	return patchSize(resp.AppendTo(slices.Grow(dst, estimateSize(resp))), start)
}

// AppendResponseHeader appends a size of zero and the header of a response. The caller must replace
// the size. The function is for responses that are not encoded by kmsg.
func AppendResponseHeader(dst []byte, key apikey.Key, version int16, correlation int32) []byte {
	dst = wire.AppendInt32(append(dst, 0, 0, 0, 0), correlation)
	if responseFlexible(key, version) {
		dst = append(dst, 0)
	}
	return dst
}

// AppendRequest appends req with its size and header.
func AppendRequest(dst []byte, req kmsg.Request, correlation int32, clientID string) []byte {
	start := len(dst)
	dst = wire.AppendInt16(append(dst, 0, 0, 0, 0), req.Key())
	dst = wire.AppendInt16(dst, req.GetVersion())
	dst = wire.AppendInt32(dst, correlation)
	dst = wire.AppendString(dst, clientID)
	if req.IsFlexible() {
		dst = append(dst, 0)
	}
	return patchSize(req.AppendTo(dst), start)
}

// SetSize writes the size of a frame into its first bytes, and returns the frame. It completes a response that
// was begun with AppendResponseHeader.
func SetSize(frame []byte) []byte { return patchSize(frame, 0) }

func patchSize(dst []byte, start int) []byte {
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-sizePrefix))
	return dst
}

// CorrelationID returns the correlation id of a response. frame does not include the size.
func CorrelationID(frame []byte) (int32, error) {
	if len(frame) < 4 {
		return 0, fmt.Errorf("%w: response of %d bytes", ErrMalformed, len(frame))
	}
	return int32(binary.BigEndian.Uint32(frame)), nil
}

// DecodeResponse checks and decodes the response to req. The response to an ApiVersions request
// has version 0 if the broker does not support the version of the request.
func DecodeResponse(req kmsg.Request, frame []byte) (kmsg.Response, error) {
	if _, err := CorrelationID(frame); err != nil {
		return nil, err
	}
	key, version, body := apikey.Key(req.Key()), req.GetVersion(), frame[4:]
	if key == apikey.ApiVersions && len(body) > 2 && int16(binary.BigEndian.Uint16(body)) == codeUnsupportedVersion {
		version = 0
	}
	if responseFlexible(key, version) {
		s := scan{buf: body, limit: headerBudget}
		if s.tags(nil); s.err != nil {
			return nil, fmt.Errorf("%w: response header: %w", ErrMalformed, s.err)
		}
		body = body[s.pos:]
	}
	size, err := check(response, key, version, body, budget(len(body), maxResponseBudget))
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	resp.SetVersion(version)
	if err := resp.ReadFrom(body[:size:size]); err != nil {
		return nil, fmt.Errorf("%w: %v response version %d: %w", ErrMalformed, key, version, err)
	}
	return resp, nil
}
