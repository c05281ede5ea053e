# Lets cert-manager issue one certificate for all pods. docs/tasks/certificates.md has the settings
# of the agents. Replace the issuer, and `default` by your namespace.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: swim}
spec:
  secretName: swim-tls
  dnsNames: ["*.swim.default.svc"]
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {kind: ClusterIssuer, name: company}
