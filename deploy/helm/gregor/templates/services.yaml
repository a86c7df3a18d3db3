# The name of each pod, and its metrics.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "gregor.name" $ }}-nodes
  labels: {{ include "gregor.labels" $ }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "gregor.selector" . | nindent 4 }}
  ports: [{name: http, port: 9404}]
---
# The bootstrap address. Its name has the addresses of all brokers, and clients try one after the other.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "gregor.name" $ }}
  labels: {{ include "gregor.labels" $ }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "gregor.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports: [{name: client, port: 9092}{{ if (.Values.schemaRegistry).enabled }}, {name: registry, port: 8081}{{ end }}]
{{- if (.Values.schemaRegistry).enabled }}
---
# An HTTP client tries only one address of a name, so this Service leaves out the pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "gregor.name" $ }}-registry
  labels: {{ include "gregor.labels" $ }}
spec:
  selector: {{- include "gregor.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports: [{name: registry, port: 8081}]
{{- end }}
{{- if .Values.external.enabled }}
{{- range $i := until (int .Values.brokers.replicas) }}
{{- $port := add $.Values.external.firstPort $i }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "gregor.name" $ }}-external-{{ $i }}
  labels: {{ include "gregor.labels" $ }}
  annotations: {{ toJson $.Values.external.annotations | replace "%d" (toString $i) }}
spec:
  type: {{ $.Values.external.type }}
  {{- with $.Values.external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ include "gregor.name" $ }}-broker-{{ $i }}}
  ports:
    - name: external
      port: {{ $port }}
      targetPort: external
      {{- if eq $.Values.external.type "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "gregor.name" $ }}
  labels: {{ merge (include "gregor.selector" . | fromYaml) .Values.serviceMonitor.labels (.Values.commonLabels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{- include "gregor.selector" . | nindent 6 }}
  {{- $endpoint := merge (dict "port" "http") (include "gregor.scrapeAuthorization" . | fromYaml) }}
  {{- if include "gregor.https" . }}
  {{- $_ := set $endpoint "scheme" "https" }}
  {{- /* Prometheus connects to the address of a pod, which is in no certificate. */}}
  {{- with .Values.tls.secret }}
  {{- $_ := set $endpoint "tlsConfig" (dict "serverName" (include "gregor.bootstrap" $) "ca" (dict "secret" (dict "name" . "key" "ca.crt"))) }}
  {{- end }}
  {{- end }}
  {{- range $key, $value := .Values.serviceMonitor.endpoint }}{{ $_ := set $endpoint $key $value }}{{ end }}
  {{- /* The boards and alerts tell clusters apart by this label. */}}
  {{- $job := dict "action" "replace" "targetLabel" "job" "replacement" (print .Release.Namespace "/" (include "gregor.name" .)) }}
  {{- /* With the pod's address, each replaced pod would begin new series, and alerts would not count its restarts. */}}
  {{- $instance := dict "action" "replace" "targetLabel" "instance" "sourceLabels" (list "__meta_kubernetes_pod_name") }}
  endpoints:
    - {{ set $endpoint "relabelings" (concat (list $job $instance) ($endpoint.relabelings | default list)) | toJson }}
{{- end }}
