package batch

// copy32 copies 32 bytes within b. Where the two ranges overlap, the result is arbitrary from the distance between them on.
// It is faster to copy too many bytes of a short match than to branch on its length.
func copy32(b []byte, to, from int) {
	dst, src := (*[32]byte)(b[to:to+32:to+32]), (*[32]byte)(b[from:from+32:from+32])
	*(*[16]byte)(dst[:16]) = *(*[16]byte)(src[:16])
	*(*[16]byte)(dst[16:]) = *(*[16]byte)(src[16:])
}

// repeatBytes fills b with repetitions of its first n bytes.
func repeatBytes(b []byte, n int) {
	for n < len(b) {
		n += copy(b[n:], b[:n])
	}
}
