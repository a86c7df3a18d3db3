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
  {{- if not (hasKey .Values.config "gregor.failure.timeout.ms") }}
  gregor.failure.timeout.ms=2000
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
The lists of nodes. A node reads them only at its start, so scaling restarts none. Of combined nodes, the first five must
be voters. The others may be: see is_only_broker in start.sh.
*/}}
{{- define "gregor.nodes" -}}
{{- $controllers := ternary "controller" "broker" (gt (int .Values.controllers.replicas) 0) }}
{{- range $file, $pool := dict "brokers" "broker" "voters" $controllers "possible-voters" $controllers }}
{{- $count := (get $.Values (print $pool "s")).replicas }}
{{- if and (eq $file "voters") (eq $pool "broker") }}{{ $count = min $count 5 }}{{ end }}
{{ $file }}: |
  {{- range until (int $count) }}
  {{ add (include "gregor.firstId" $pool) . }} {{ include "gregor.name" $ }}-{{ $pool }}-{{ . }}.{{ include "gregor.domain" $ }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A list as words for bash, each after a space. */}}
{{- define "gregor.words" }}{{ range . }} '{{ toString . | replace "'" "'\\''" }}'{{ end }}{{ end }}

{{/* The commands of hook.sh for the values acls and topics. Denials come first, so that no user has too many rights in between. */}}
{{- define "gregor.declared" -}}
{{- range $permission := list "deny" "allow" }}
{{- range $acl := $.Values.acls }}
{{- if eq $permission ($acl.permission | default "allow") }}
{{- $flags := list }}
{{- range $key, $value := omit $acl "principal" "operations" "permission" }}
{{- $flags = append $flags (printf "--%s=%v" (kebabcase $key) $value) }}
{{- end }}
apply gregor acl {{ $permission }}{{ include "gregor.words" (concat $flags (list "--" $acl.principal) $acl.operations) }}
{{- end }}
{{- end }}
{{- end }}
{{- range .Values.topics }}
{{- $words := list .name (int (.partitions | default -1)) (int (.replicas | default -1)) }}
{{- range $key, $value := .config }}
{{- $words = append $words (print $key "=" (ternary $value (include "gregor.value" (list $key $value)) (kindIs "string" $value))) }}
{{- end }}
apply topic{{ include "gregor.words" $words }}
{{- end }}
{{- end }}
