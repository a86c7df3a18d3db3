package tlsconfig

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
)

// listSignature is the signature of a revocation list. Its signer may first appear in a client's chain, so it is
// verified long after the file was read. Certificate.CheckSignature would then need the whole list.
type listSignature struct {
	algorithm x509.SignatureAlgorithm
	value     []byte
	digest    []byte // for Ed25519, which signs no digest, the signed bytes
}

// signatureScheme describes an algorithm that signs a digest.
type signatureScheme struct {
	key   x509.PublicKeyAlgorithm
	hash  crypto.Hash
	isPSS bool
}

// signatureSchemes include SHA-1, which crypto/x509 and Java also accept for lists.
var signatureSchemes = map[x509.SignatureAlgorithm]signatureScheme{
	x509.SHA1WithRSA:      {x509.RSA, crypto.SHA1, false},
	x509.SHA256WithRSA:    {x509.RSA, crypto.SHA256, false},
	x509.SHA384WithRSA:    {x509.RSA, crypto.SHA384, false},
	x509.SHA512WithRSA:    {x509.RSA, crypto.SHA512, false},
	x509.SHA256WithRSAPSS: {x509.RSA, crypto.SHA256, true},
	x509.SHA384WithRSAPSS: {x509.RSA, crypto.SHA384, true},
	x509.SHA512WithRSAPSS: {x509.RSA, crypto.SHA512, true},
	x509.ECDSAWithSHA1:    {x509.ECDSA, crypto.SHA1, false},
	x509.ECDSAWithSHA256:  {x509.ECDSA, crypto.SHA256, false},
	x509.ECDSAWithSHA384:  {x509.ECDSA, crypto.SHA384, false},
	x509.ECDSAWithSHA512:  {x509.ECDSA, crypto.SHA512, false},
}

func newListSignature(list *x509.RevocationList, signed []byte) listSignature {
	s := listSignature{algorithm: list.SignatureAlgorithm, value: list.Signature}
	scheme, signsDigest := signatureSchemes[s.algorithm]
	if !signsDigest {
		s.digest = bytes.Clone(signed)
		return s
	}
	h := scheme.hash.New()
	h.Write(signed)
	s.digest = h.Sum(nil)
	return s
}

func (s listSignature) isOf(signer *x509.Certificate) bool {
	scheme, signsDigest := signatureSchemes[s.algorithm]
	switch {
	case !signsDigest:
		return signer.CheckSignature(s.algorithm, s.digest, s.value) == nil
	case signer.PublicKeyAlgorithm != scheme.key:
		return false
	case scheme.key == x509.ECDSA:
		return ecdsa.VerifyASN1(signer.PublicKey.(*ecdsa.PublicKey), s.digest, s.value)
	case scheme.isPSS:
		return rsa.VerifyPSS(signer.PublicKey.(*rsa.PublicKey), scheme.hash, s.digest, s.value, nil) == nil
	}
	return rsa.VerifyPKCS1v15(signer.PublicKey.(*rsa.PublicKey), scheme.hash, s.digest, s.value) == nil
}
