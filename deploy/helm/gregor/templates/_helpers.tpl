{{/*
`helm upgrade --reuse-values` replaces values.yaml by that of the installed chart. So a value that is newer than the
last release may be missing, with its parent: write (.Values.parent).child, and let an empty value mean the default.
*/}}

{{/* The name of the cluster. The names of all objects begin with it. */}}
{{- define "gregor.name" -}}
{{ .Values.fullnameOverride | default (list .Release.Name .Values.nameOverride | compact | join "-") }}
{{- end }}

{{- define "gregor.domain" -}}
{{ include "gregor.name" $ }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "gregor.bootstrap" -}}
{{ include "gregor.name" $ }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "gregor.protocol" -}}
{{ if .Values.auth.secret }}SASL_SSL{{ else if .Values.tls.secret }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* Is not empty if the HTTP port has TLS. */}}
{{- define "gregor.https" }}{{ if get .Values.config "gregor.http.ssl.enable" | toString | trim | lower | eq "true" }}true{{ end }}{{ end }}

{{/* The ids of a pool's nodes begin at this number. */}}
{{- define "gregor.firstId" }}{{ if eq . "controller" }}1000{{ else }}0{{ end }}{{ end }}

{{/* Selects the pods of the nodes, and not those of the Jobs or the console. */}}
{{- define "gregor.selector" -}}
app.kubernetes.io/name: gregor
app.kubernetes.io/instance: {{ include "gregor.name" . | quote }}
{{- end }}

{{/* The labels of objects other than pods. */}}
{{- define "gregor.labels" -}}
{{- $usual := dict "helm.sh/chart" (print .Chart.Name "-" .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-._") "app.kubernetes.io/managed-by" .Release.Service -}}
{{ merge (include "gregor.selector" . | fromYaml) (.Values.commonLabels | default dict) $usual | toJson }}
{{- end }}

{{/* The labels that the user gives all pods. */}}
{{- define "gregor.podLabels" -}}
{{ merge (dict) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toJson }}
{{- end }}

{{- define "gregor.serviceAccount" -}}
{{ (.Values.serviceAccount).name | default (ternary "default" (include "gregor.name" .) (not (.Values.serviceAccount).create)) }}
{{- end }}

{{/* The Jobs and the console run on the machines that the brokers may use. */}}
{{- define "gregor.besideBrokers" -}}
nodeSelector: {{ toJson .Values.brokers.nodeSelector }}
tolerations: {{ toJson .Values.brokers.tolerations }}
{{- with (.Values.brokers.affinity | default .Values.affinity).nodeAffinity }}
affinity: {nodeAffinity: {{ toJson . }}}
{{- end }}
{{- end }}

{{/* Is not empty if a listener for clients outside Kubernetes has no authentication. */}}
{{- define "gregor.isExposed" -}}
{{- $clientAuth := dig "listener.name.external.ssl.client.auth" (get .Values.config "ssl.client.auth") .Values.config }}
{{- $certificates := and .Values.tls.secret (eq (toString $clientAuth) "required") }}
{{- if and .Values.external.enabled (not .Values.auth.secret) (not $certificates) }}true{{ end }}
{{- end }}

{{/* The name of the Secret of metrics-token.yaml. It is empty if the nodes need no token, or the values give one. */}}
{{- define "gregor.createdToken" -}}
{{- $config := .Values.config }}
{{- $hidesNames := or .Values.auth.secret (get $config "authorizer.class.name") }}
{{- range $key, $value := $config }}
{{- if and $.Values.tls.secret (hasSuffix "ssl.client.auth" $key) (eq (toString $value) "required") }}{{ $hidesNames = true }}{{ end }}
{{- end }}
{{- $isOpen := get $config "gregor.http.allow.anonymous" | toString | trim | lower | eq "true" }}
{{- $isGiven := or (.Values.metrics).secret (hasKey $config "gregor.http.metrics.token") }}
{{- if and $hidesNames (not $isOpen) (not $isGiven) }}{{ include "gregor.name" . }}-metrics{{ end }}
{{- end }}

{{/*
The volume and the mount of that Secret, for the pods that serve metrics. The Job "before" could not wait for it.
With items, a pod starts only when Kubernetes has filled in the key.
*/}}
{{- define "gregor.createdTokenVolume" -}}
{{- with include "gregor.createdToken" . }}- {name: metrics-token, secret: {secretName: {{ . }}, items: [{key: token, path: token}]}}{{ end }}
{{- end }}
{{- define "gregor.createdTokenMount" -}}
{{- if include "gregor.createdToken" . }}- {name: metrics-token, mountPath: /etc/gregor-metrics}{{ end }}
{{- end }}

{{/* The fields with which an endpoint of a ServiceMonitor sends the token. */}}
{{- define "gregor.scrapeAuthorization" -}}
{{- with (.Values.metrics).secret | default (include "gregor.createdToken" .) -}}
authorization: {credentials: {name: {{ quote . }}, key: token}}
{{- end }}
{{- end }}

{{/*
"true" if the pods must name no ids. OpenShift refuses ids outside the range of the namespace.
A cluster that has ids keeps them, because another user may be unable to read its volumes. Under `helm template`,
lookup returns nothing, and cannot show whether the cluster is new.
*/}}
{{- define "gregor.platformChoosesUser" -}}
{{- $ids := pick (.Values.podSecurityContext | default dict) "runAsUser" "runAsGroup" "fsGroup" | values | toJson }}
{{- if kindIs "bool" .Values.platformChoosesUser }}
{{- .Values.platformChoosesUser }}
{{- else if and (.Capabilities.APIVersions.Has "security.openshift.io/v1") (eq $ids "[1000,1000,1000]") }}
{{- $sets := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- $chooses := not (empty $sets) }}
{{- range $sets.items }}
{{- $isOwn := eq .metadata.name (print (include "gregor.name" $) "-broker") }}
{{- if and $isOwn (.spec.template.spec.securityContext).runAsUser }}{{ $chooses = false }}{{ end }}
{{- end }}
{{- $chooses }}
{{- end }}
{{- end }}

{{/* What all pods share. */}}
{{- define "gregor.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
{{- if eq (include "gregor.platformChoosesUser" .) "true" }}
securityContext: {{ omit (.Values.podSecurityContext | default dict) "runAsUser" "runAsGroup" "fsGroup" | toJson }}
{{- else }}
securityContext: {{ toJson .Values.podSecurityContext }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* The volumes of nodes and Jobs. The caller continues the list. */}}
{{- define "gregor.volumes" -}}
volumes:
  - {name: tmp, emptyDir: {medium: Memory}}
  {{- with .Values.tls.secret }}
  - {name: tls, secret: {secretName: {{ quote . }}}}
  {{- end }}
  {{- with .Values.auth.secret }}
  - {name: users, secret: {secretName: {{ quote . }}}}
  {{- end }}
  {{- with (.Values.tieredStorage).secret }}
  - {name: store, secret: {secretName: {{ quote . }}}}
  {{- end }}
  {{- with (.Values.metrics).secret }}
  - {name: metrics-token, secret: {secretName: {{ quote . }}}}
  {{- end }}
  {{- range .Values.extraVolumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* repository, tag and digest each replace their part of image.name, or of the chart's own image. */}}
{{- define "gregor.image" -}}
{{- $image := .Values.image }}
{{- $whole := $image.name | default (print (index .Chart.Annotations "gregor/image") ":" .Chart.AppVersion) }}
{{- $version := regexFind "(:[^:/@]+)?(@.*)?$" $whole }}
{{- $repository := $image.repository | default (trimSuffix $version $whole) }}
{{- with $image.tag }}{{ $version = print ":" . }}{{ end }}
{{- with $image.digest }}{{ $version = print (splitList "@" $version | first) "@" . }}{{ end }}
{{- print $repository $version }}
{{- end }}

{{/* What all containers share. */}}
{{- define "gregor.container" -}}
image: {{ include "gregor.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* What the containers of nodes and Jobs share, so that a Job can check a node's configuration. The caller continues the list of mounts. */}}
{{- define "gregor.nodeContainer" -}}
{{ include "gregor.container" . }}
{{- $sources := .Values.extraEnvFrom | default list }}
{{- with (.Values.tieredStorage).secret }}{{ $sources = append $sources (dict "secretRef" (dict "name" .)) }}{{ end }}
{{- with $sources }}
envFrom: {{ toJson . }}
{{- end }}
volumeMounts:
  - {name: config, mountPath: /etc/gregor}
  - {name: tmp, mountPath: /tmp}
  {{- if .Values.tls.secret }}
  - {name: tls, mountPath: /etc/gregor-tls}
  {{- end }}
  {{- if .Values.auth.secret }}
  - {name: users, mountPath: /etc/gregor-users}
  {{- end }}
  {{- if (.Values.tieredStorage).secret }}
  - {name: store, mountPath: /etc/gregor-store}
  {{- end }}
  {{- if (.Values.metrics).secret }}
  - {name: metrics-token, mountPath: /etc/gregor-metrics}
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* The variables of common.sh. The first two let gregor's commands find the profile that it writes. */}}
{{- define "gregor.env" -}}
- {name: XDG_CONFIG_HOME, value: /tmp}
- {name: GREGOR_PROFILE, value: cluster}
- {name: CLUSTER_ID, value: {{ .Values.clusterId | default (printf "%.21sA" (print .Release.Namespace "/" (include "gregor.name" .) | sha256sum)) | quote }}}
- {name: DOMAIN, value: {{ include "gregor.domain" . }}}
- {name: BOOTSTRAP, value: {{ include "gregor.bootstrap" . }}}
{{- if .Values.external.enabled }}
- {name: EXTERNAL_PORT, value: {{ quote .Values.external.firstPort }}}
{{- with .Values.external.host }}
- {name: EXTERNAL_HOST, value: {{ quote . }}}
{{- else }}
- {name: EXTERNAL_HOST, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
{{- end }}
{{- end }}
{{- range .Values.extraEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}
