{{- $mirror := .Values.mirror | default dict }}
{{- if and $mirror.secret (not $mirror.source) }}
{{- fail "mirror.secret needs mirror.source, the addresses of the cluster to copy" }}
{{- end }}
{{- if $mirror.source }}
{{- $name := print (include "gregor.name" .) "-mirror" }}
{{- $labels := set (include "gregor.selector" . | fromYaml) "app.kubernetes.io/name" "gregor-mirror" }}
{{- /* The pod is that of a hook, without the Secret of tiered storage, whose AWS_* would become its login to the source. */}}
{{- $pod := dict "Chart" .Chart "Release" .Release "Values" (omit .Values "tieredStorage") }}
{{- $files := include "gregor.files" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . }}
data:
  {{- (.Files.Glob "files/mirror.sh").AsConfig | nindent 2 }}
  {{- $files | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . }}
spec:
  replicas: 1 # a second pod during an upgrade does no harm
  selector: {matchLabels: {{ toJson $labels }}}
  template:
    metadata:
      labels: {{ merge (include "gregor.podLabels" . | fromJson) $labels | toJson }}
      annotations: {{ merge (dict "checksum/config" (sha256sum $files)) (.Values.podAnnotations | default dict) | toJson }}
    spec:
      {{- include "gregor.pod" . | nindent 6 }}
      {{- include "gregor.volumes" $pod | nindent 6 }}
        - {name: config, configMap: {name: {{ $name }}}}
        {{- with include "gregor.createdTokenVolume" . }}{{ nindent 8 . }}{{ end }}
        {{- with $mirror.secret }}
        - {name: gregor-source, secret: {secretName: {{ quote . }}}}
        {{- end }}
      serviceAccountName: {{ include "gregor.serviceAccount" . | quote }}
      {{- include "gregor.besideBrokers" . | nindent 6 }}
      containers:
        - name: gregor
          command: [bash, /etc/gregor/mirror.sh]
          args: {{ concat (list "--metrics=:9465") ($mirror.extraArgs | default list) | toJson }}
          {{- include "gregor.nodeContainer" $pod | nindent 10 }}
            {{- with include "gregor.createdTokenMount" . }}{{ nindent 12 . }}{{ end }}
            {{- if $mirror.secret }}
            - {name: gregor-source, mountPath: /etc/gregor-source}
            {{- end }}
          resources: {{ $mirror.resources | default (fromYaml "{requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1Gi}}") | toJson }}
          ports: [{name: metrics, containerPort: 9465}]
          env:
            - {name: MIRROR_SOURCE, value: {{ quote $mirror.source }}}
            {{- include "gregor.env" . | nindent 12 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . }}
spec:
  clusterIP: None
  selector: {{ toJson $labels }}
  ports: [{name: metrics, port: 9465}]
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ merge (include "gregor.selector" . | fromYaml) .Values.serviceMonitor.labels (.Values.commonLabels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{- include "gregor.selector" . | nindent 6 }}
  {{- /* The alert GregorMirrorDown finds a mirror that has never run by the end of its job. */}}
  {{- $job := dict "action" "replace" "targetLabel" "job" "replacement" (print .Release.Namespace "/" (include "gregor.name" .) "-gregor-mirror") }}
  {{- /* A replaced pod continues the series, and so the alerts. */}}
  {{- $instance := dict "action" "replace" "targetLabel" "instance" "replacement" $name }}
  {{- $endpoint := pick (.Values.serviceMonitor.endpoint | default dict) "interval" "scrapeTimeout" "relabelings" "metricRelabelings" }}
  {{- $_ := merge $endpoint (dict "port" "metrics") (include "gregor.scrapeAuthorization" . | fromYaml) }}
  endpoints:
    - {{ set $endpoint "relabelings" (concat (list $job $instance) ($endpoint.relabelings | default list)) | toJson }}
{{- end }}
{{- end }}
