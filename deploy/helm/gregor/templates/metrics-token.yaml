{{- /*
Kubernetes writes the token into this Secret. A token that the chart drew itself would change with each run of
`helm template` and Argo CD, which cannot look up the installed one. The account has no role, and no pod runs as it.
*/}}
{{- with include "gregor.createdToken" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ . }}
  labels: {{ include "gregor.labels" $ }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: {{ . }}
  labels: {{ include "gregor.labels" $ }}
  annotations: {kubernetes.io/service-account.name: {{ . }}}
{{- end }}
