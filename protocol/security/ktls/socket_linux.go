package ktls

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"os"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants of linux/tls.h.
const (
	optionTransmit    = 1
	controlRecordType = 1
	cipherAES128      = 51
	cipherAES256      = 52
	saltSize          = 4
)

// Start makes the kernel encrypt everything that is written to the socket from now on. After an error,
// the socket works as before.
func Start(socket syscall.RawConn, k Key) (err error) {
	closed := socket.Control(func(fd uintptr) {
		if err = unix.SetsockoptString(int(fd), unix.SOL_TCP, unix.TCP_ULP, "tls"); err == nil {
			err = unix.SetsockoptString(int(fd), unix.SOL_TLS, optionTransmit, string(k.cryptoInfo()))
		}
	})
	return cmp.Or(closed, os.NewSyscallError("setsockopt", err))
}

// cryptoInfo encodes the key as the kernel's struct tls12_crypto_info_aes_gcm_128 or _256.
func (k Key) cryptoInfo() []byte {
	kind := uint16(cipherAES128)
	if len(k.aes) == 32 {
		kind = cipherAES256
	}
	head := binary.NativeEndian.AppendUint16(binary.NativeEndian.AppendUint16(nil, tls.VersionTLS13), kind)
	return binary.BigEndian.AppendUint64(slices.Concat(head, k.iv[saltSize:], k.aes, k.iv[:saltSize]), k.sequence)
}

// NotifyClose sends the alert close_notify on a socket for which Start has succeeded. It sends nothing
// if the socket is closed or its buffer is full.
func NotifyClose(socket syscall.RawConn) {
	const alert, warning, closeNotify = 21, 1, 0
	control := make([]byte, unix.CmsgSpace(1))
	h := (*unix.Cmsghdr)(unsafe.Pointer(&control[0]))
	h.Level, h.Type = unix.SOL_TLS, controlRecordType
	h.SetLen(unix.CmsgLen(1))
	control[unix.CmsgLen(0)] = alert
	_ = socket.Control(func(fd uintptr) {
		_ = unix.Sendmsg(int(fd), []byte{warning, closeNotify}, control, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
	})
}
