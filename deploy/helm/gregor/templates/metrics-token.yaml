{{- /*
Helm keeps the installed token. `helm template` and Argo CD cannot look it up, and draw another, which the pods follow.
*/}}
{{- with include "gregor.createdToken" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  labels: {{ include "gregor.labels" $ }}
data:
  token: {{ dig "data" "token" (randAlphaNum 32 | b64enc) (lookup "v1" "Secret" $.Release.Namespace .) | quote }}
{{- end }}
