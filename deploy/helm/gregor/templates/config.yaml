{{- if and .Values.auth.secret (not .Values.tls.secret) }}
{{- fail "auth.secret needs tls.secret, because the nodes send their password to each other" }}
{{- end }}
{{- if and .Values.external.enabled (eq .Values.external.type "LoadBalancer") (not .Values.external.host) }}
{{- fail "set external.host to the names of the load balancers, such as kafka-%d.example.com" }}
{{- end }}
{{- if lt (int .Values.brokers.replicas) (int (get .Values.config "default.replication.factor")) }}
{{- fail "brokers.replicas is less than default.replication.factor in config" }}
{{- end }}
{{- if and .Values.external.enabled .Values.external.loadBalancerSourceRanges (ne .Values.external.type "LoadBalancer") }}
{{- fail "external.loadBalancerSourceRanges does not protect a node port: set external.type to LoadBalancer" }}
{{- end }}
{{- if and (include "gregor.isExposed" .) (not .Values.external.allowAnonymous) }}
{{- fail "everybody who reaches the Services of external.enabled could read and delete all topics: set tls.secret and auth.secret, or external.allowAnonymous=true" }}
{{- end }}
{{- if and .Values.acls (not .Values.auth.secret) (not (get .Values.config "authorizer.class.name")) }}
{{- fail "acls needs auth.secret, which turns on logins and ACLs" }}
{{- end }}
{{- if ne (empty (.Values.prune).kinds) (empty (.Values.prune).scope) }}
{{- fail "set prune.kinds and prune.scope together, such as [acls] and [\"*\"]" }}
{{- end }}
{{- if and (has "users" ((.Values.prune).kinds | default list)) (not .Values.auth.secret) }}
{{- fail "pruning users needs auth.secret, which declares them" }}
{{- end }}
{{- range list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" }}
{{- if hasKey (include "gregor.podLabels" $ | fromJson) . }}{{ fail (printf "remove %s from podLabels and commonLabels: the chart selects its pods by it" .) }}{{ end }}
{{- end }}
{{- $name := include "gregor.name" . }}
{{- /* The volumes belong to the name. A release can have this chart under several aliases, which the annotation tells apart. */}}
{{- if .Release.IsUpgrade }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .spec.selector.matchLabels | default dict }}
{{- $old := get $labels "app.kubernetes.io/instance" }}
{{- $sameRelease := eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name }}
{{- $sameChart := and (eq (get $labels "app.kubernetes.io/name") "gregor") (eq (dig "annotations" "gregor/chart" "gregor" .metadata) $.Chart.Name) }}
{{- if and $sameRelease $sameChart (ne $old $name) }}
{{- fail (printf "the name %s would replace the cluster by an empty one: set fullnameOverride to %s" $name $old) }}
{{- end }}
{{- end }}
{{- end }}
{{- /* The name is part of host names, and of a label with the pod's revision, which has at most 63 characters. */}}
{{- $longest := ternary 41 45 (gt (int .Values.controllers.replicas) 0) }}
{{- if or (gt (len $name) $longest) (not (regexMatch "^[a-z][-a-z0-9]*$" $name)) }}
{{- fail (printf "choose a release name or fullnameOverride that begins with a letter, has no dot, and has at most %d characters" $longest) }}
{{- end }}
{{- $decided := list "node.id" "broker.id" "process.roles" "log.dir" "listeners" "advertised.listeners" "controller.quorum.voters" "controller.quorum.bootstrap.servers" "controller.quorum.auto.join.enable" "super.users" }}
{{- if .Values.racks.enabled }}{{ $decided = append $decided "broker.rack" }}{{ end }}
{{- if (.Values.metrics).secret }}{{ $decided = append $decided "gregor.http.metrics.token" }}{{ end }}
{{- range include "gregor.ownProperties" . | splitList "\n" }}{{ $decided = splitList "=" . | first | append $decided }}{{ end }}
{{- range $decided }}
{{- if hasKey $.Values.config . }}{{ fail (printf "remove %s from config: the chart decides it" .) }}{{ end }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled (hasKey .Values.config "gregor.http.metrics.token") (not (.Values.serviceMonitor.endpoint).authorization) }}
{{- fail "the ServiceMonitor would lack the token: move gregor.http.metrics.token from config to the Secret of metrics.secret" }}
{{- end }}
{{- if and (include "gregor.https" .) (not .Values.tls.secret) (not (contains "ssl.keystore." (keys .Values.config | join " "))) }}
{{- fail "gregor.http.ssl.enable needs a certificate: set tls.secret" }}
{{- end }}
{{- $topics := dict }}
{{- range .Values.topics }}
{{- if hasKey $topics .name }}{{ fail (printf "topics has %s twice: keep one entry, or each upgrade would apply both in turn" .name) }}{{ end }}
{{- $_ := set $topics .name true }}
{{- end }}
{{- with get .Values.config "metadata.log.dir" }}
{{- if not (hasPrefix "/var/lib/gregor/" (toString .)) }}{{ fail "remove metadata.log.dir from config: only /var/lib/gregor is on the volume" }}{{ end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "gregor.name" $ }}-config
  labels: {{ include "gregor.labels" $ }}
data:
  {{- include "gregor.files" . | nindent 2 }}
  {{- include "gregor.nodes" . | trim | nindent 2 }}
  {{- include "gregor.revisions" . | indent 2 }}
