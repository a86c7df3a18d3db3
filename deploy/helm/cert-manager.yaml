# Lets cert-manager issue the Secret kafka-tls for the release "kafka" in the namespace "prod". Set tls.secret to that name.
# With your company's issuer, keep only the last object. The issuer must write ca.crt, which ACME issuers do not.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: kafka-self-signed, namespace: prod}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: kafka-ca, namespace: prod}
spec:
  isCA: true
  commonName: kafka-ca
  secretName: kafka-ca
  duration: 87600h
  # With a new key, a renewal would be a new CA that no client trusts.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: kafka-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: kafka-ca, namespace: prod}
spec:
  ca: {secretName: kafka-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: kafka-tls, namespace: prod}
spec:
  secretName: kafka-tls
  commonName: kafka
  dnsNames: # add the outside name of each broker, if you set external.host
    - kafka.prod.svc.cluster.local
    - "*.kafka-nodes.prod.svc.cluster.local"
    - kafka-registry.prod.svc.cluster.local
    - kafka-console.prod.svc.cluster.local
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  issuerRef: {name: kafka-ca}
