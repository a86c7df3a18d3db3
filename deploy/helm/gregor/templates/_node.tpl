{{/* The pod template of a StatefulSet. The argument is a list of the root and "broker" or "controller". */}}
{{- define "gregor.nodePod" -}}
{{- $root := first . }}
{{- $name := last . }}
{{- $pool := get $root.Values (print $name "s") }}
{{- $broker := eq $name "broker" }}
{{- $roles := list $name }}
{{- if not $root.Values.controllers.replicas }}{{ $roles = list "broker" "controller" }}{{ end }}
{{- $external := and $broker $root.Values.external.enabled }}
{{- $ports := dict }}
{{- if $broker }}{{ $ports = dict "client" 9092 "internal" 9094 }}{{ end }}
{{- if has "controller" $roles }}{{ $_ := set $ports "controller" 9093 }}{{ end }}
{{- if $external }}{{ $_ := set $ports "external" 9095 }}{{ end }}
{{- $labels := set (include "gregor.selector" $root | fromYaml) "app.kubernetes.io/component" $name }}
{{- $selector := dict "matchLabels" $labels }}
{{- /* Zones are no key of topologySpreadConstraints, because the scheduler ignores all constraints for a machine that lacks one key. */}}
{{- $apart := list }}
{{- range $key, $weight := dict "kubernetes.io/hostname" 100 "topology.kubernetes.io/zone" 50 }}
{{- $apart = append $apart (dict "weight" $weight "podAffinityTerm" (dict "topologyKey" $key "labelSelector" $selector)) }}
{{- end }}
{{- $affinity := $pool.affinity | default $root.Values.affinity | default dict | deepCopy }}
{{- $affinity = merge $affinity (dict "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $apart)) -}}
metadata:
  labels: {{ merge (include "gregor.podLabels" $root | fromJson) $labels | toJson }}
  annotations: {{ merge (dict "checksum/config" (include "gregor.files" $root | sha256sum)) $root.Values.podAnnotations | toJson }}
spec:
  {{- include "gregor.pod" $root | nindent 2 }}
  {{- include "gregor.volumes" $root | nindent 2 }}
    - {name: config, configMap: {name: {{ include "gregor.name" $root }}-config}}
    {{- with include "gregor.createdTokenVolume" $root }}{{ nindent 4 . }}{{ end }}
  serviceAccountName: {{ include "gregor.serviceAccount" $root | quote }}
  terminationGracePeriodSeconds: 120
  nodeSelector: {{ toJson $pool.nodeSelector }}
  tolerations: {{ toJson $pool.tolerations }}
  affinity: {{ toJson $affinity }}
  topologySpreadConstraints:
    {{- range $pool.topologySpreadConstraints | default (list (dict "topologyKey" "kubernetes.io/hostname")) }}
    - {{ merge (deepCopy .) (dict "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway") (ternary dict (dict "labelSelector" $selector) (hasKey . "labelSelector")) | toJson }}
    {{- end }}
  containers:
    - name: gregor
      command: [bash, /etc/gregor/start.sh]
      args: [--log-format={{ ($root.Values.log).format | default "text" }}, --log-level={{ ($root.Values.log).level | default "info" }}]
      {{- include "gregor.nodeContainer" $root | nindent 6 }}
        - {name: data, mountPath: /var/lib/gregor}
        {{- with include "gregor.createdTokenMount" $root }}{{ nindent 8 . }}{{ end }}
      resources: {{ toJson $pool.resources }}
      ports:
        - {name: http, containerPort: 9404}
        {{- if and $broker ($root.Values.schemaRegistry).enabled }}
        - {name: registry, containerPort: 8081}
        {{- end }}
        {{- range $listener, $port := $ports }}
        - {name: {{ $listener }}, containerPort: {{ $port }}}
        {{- end }}
      env:
        {{- include "gregor.env" $root | nindent 8 }}
        - {name: ROLES, value: {{ join "," $roles | quote }}}
        - {name: FIRST_ID, value: {{ include "gregor.firstId" $name | quote }}}
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: INDEX, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
        {{- if $root.Values.racks.enabled }}
        - {name: RACK, valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ $root.Values.racks.podLabel }}']"}}}
        {{- end }}
      # The recovery of a large log after a crash may take long.
      startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 1800}
      livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
      # Upgrades and evictions wait for ready pods. The Services of Kafka's protocol ignore readiness, because a broker that is not in sync still serves.
      readinessProbe: {exec: {command: [bash, /tmp/ready.sh]}, periodSeconds: 2, timeoutSeconds: 30}
{{- end }}

{{/* Is not empty if only the deletion of a pod gives it a new template. */}}
{{- define "gregor.updatesOnDelete" }}{{ if eq ((.Values.updateStrategy).type | default "") "OnDelete" }}true{{ end }}{{ end }}
