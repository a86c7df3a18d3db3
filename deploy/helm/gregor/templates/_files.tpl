{{/* The value of a key in config, for a properties file. The argument is a list of the key and the value. */}}
{{- define "gregor.value" -}}
{{- $value := last . -}}
{{- if kindIs "string" $value -}}
{{ $value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
{{- /* Helm reads numbers as floats, which have 53 bits. The largest long is common, and means "no limit". */ -}}
{{- else if and (kindIs "float64" $value) (eq (toJson $value) "9223372036854776000") -}}
9223372036854775807
{{- else if and (kindIs "float64" $value) (ge $value 9007199254740992.0) -}}
{{ fail (printf "put the value of %s in config in quotes: Helm rounds such a large number" (first .)) }}
{{- else -}}
{{ toJson $value }}{{/* and not 1e+06 */}}
{{- end }}
{{- end }}

{{/* Kafka's defaults need three brokers. With fewer, groups and transactions would wait indefinitely. */}}
{{- define "gregor.internalTopics" -}}
{{- if lt (int .Values.brokers.replicas) 3 }}
offsets.topic.replication.factor: {{ .Values.brokers.replicas }}
{{- range list "transaction.state.log" "share.coordinator.state.topic" }}
{{ . }}.replication.factor: {{ $.Values.brokers.replicas }}
{{ . }}.min.isr: {{ $.Values.brokers.replicas }}
{{- end }}
{{- end }}
{{- end }}

{{/* The keys that config may override. */}}
{{- define "gregor.defaults" -}}
gregor.failure.timeout.ms: "2000"
{{- if (.Values.audit).enabled }}
gregor.audit.log.file: /var/lib/gregor/audit.log
gregor.audit.log.topic: audit
{{- end }}
{{- end }}

{{/* The keys that the chart sets for all nodes. common.sh adds those of each node. */}}
{{- define "gregor.ownProperties" -}}
{{- $protocol := include "gregor.protocol" . -}}
log.dirs=/var/lib/gregor/data
gregor.http.listener=:9404
controller.listener.names=CONTROLLER
inter.broker.listener.name=INTERNAL
listener.security.protocol.map=CLIENT:{{ $protocol }},EXTERNAL:{{ $protocol }},INTERNAL:{{ $protocol }},CONTROLLER:{{ $protocol }}
{{- if .Values.racks.enabled }}
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
{{- end }}
{{- if (.Values.schemaRegistry).enabled }}
gregor.registry.listener=http{{ if .Values.tls.secret }}s{{ end }}://:8081
gregor.registry.broker.listener.name=CLIENT
{{- end }}
{{- with (.Values.tieredStorage).url }}
gregor.remote.storage.url={{ . }}
{{- end }}
{{- if .Values.tls.secret }}
ssl.keystore.type=PEM
ssl.keystore.location=/tmp/keystore.pem
ssl.truststore.type=PEM
ssl.truststore.location=/etc/gregor-tls/ca.crt
{{- end }}
{{- if .Values.auth.secret }}
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256
listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.client.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.external.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.external.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.internal.sasl.enabled.mechanisms=PLAIN
listener.name.controller.sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:node{{ range .Values.auth.superUsers }};{{ if not (hasPrefix "Group:" .) }}User:{{ end }}{{ . }}{{ end }}
{{- end }}
{{- end }}

{{/* The files of /etc/gregor whose change restarts the nodes. */}}
{{- define "gregor.files" -}}
{{- $protocol := include "gregor.protocol" . -}}
{{ (.Files.Glob "files/{common,ready,start}.sh").AsConfig }}
dns-cache-seconds: {{ hasKey .Values "dnsCacheSeconds" | ternary .Values.dnsCacheSeconds 30 | quote }}
server.properties: |
  {{- range $key, $value := include "gregor.internalTopics" . | fromYaml | merge (deepCopy .Values.config) }}
  {{ $key }}={{ include "gregor.value" (list $key $value) }}
  {{- end }}
  {{- range $key, $value := include "gregor.defaults" . | fromYaml }}
  {{- if not (hasKey $.Values.config $key) }}
  {{ $key }}={{ $value }}
  {{- end }}
  {{- end }}
  {{- include "gregor.ownProperties" . | nindent 2 }}
client.properties: |
  bootstrap.servers={{ include "gregor.bootstrap" . }}:9094
  security.protocol={{ $protocol }}
  {{- if .Values.tls.secret }}
  ssl.truststore.type=PEM
  ssl.truststore.location=/etc/gregor-tls/ca.crt
  {{- end }}
  {{- if .Values.auth.secret }}
  sasl.mechanism=PLAIN
  {{- end }}
{{- end }}

{{/*
The lists of nodes. A node reads them only at its start, so scaling restarts none. Of combined nodes, the first five are
voters.
*/}}
{{- define "gregor.nodes" -}}
{{- $controllers := ternary "controller" "broker" (gt (int .Values.controllers.replicas) 0) }}
{{- range $file, $pool := dict "brokers" "broker" "voters" $controllers }}
{{- $count := (get $.Values (print $pool "s")).replicas }}
{{- if and (eq $file "voters") (eq $pool "broker") }}{{ $count = min $count 5 }}{{ end }}
{{ $file }}: |
  {{- range until (int $count) }}
  {{ add (include "gregor.firstId" $pool) . }} {{ include "gregor.name" $ }}-{{ $pool }}-{{ . }}.{{ include "gregor.domain" $ }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The checksum of each pod template shows the Job "before" whether pods will be replaced. */}}
{{- define "gregor.revisions" -}}
{{- range $name, $pool := dict "broker" .Values.brokers "controller" .Values.controllers }}
{{- if and $pool.replicas (not (include "gregor.updatesOnDelete" $)) }}
{{ $name }}-revision: {{ include "gregor.nodePod" (list $ $name) | sha256sum | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The values topics and acls as a file of `gregor apply`. That command rejects a repeated ACL, which the values may contain. */}}
{{- define "gregor.declared" -}}
topics: [
{{- range .Values.topics }}
{{- $config := dict }}
{{- range $key, $value := .config }}
{{- $_ := set $config $key (ternary $value (include "gregor.value" (list $key $value)) (kindIs "string" $value)) }}
{{- end }}
  {{ set (omit . "config") "config" $config | toJson }},
{{- end }}
]
acls: [
{{- $entries := dict }}
{{- range $acl := .Values.acls }}
{{- range .operations }}
{{- $entry := merge (dict "operations" (list .)) (omit $acl "operations") (dict "permission" "allow" "host" "*") }}
{{- if not $acl.prefixed }}{{ $_ := unset $entry "prefixed" }}{{ end }}
{{- $_ := set $entries (toJson $entry) true }}
{{- end }}
{{- end }}
{{- range $entry, $_ := $entries }}
  {{ $entry }},
{{- end }}
]
{{- end }}
