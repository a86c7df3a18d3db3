{{- range $name, $pool := dict "broker" .Values.brokers "controller" .Values.controllers }}
{{- if $pool.replicas }}
{{- $broker := eq $name "broker" }}
{{- $roles := list $name }}
{{- if not $.Values.controllers.replicas }}{{ $roles = list "broker" "controller" }}{{ end }}
{{- $external := and $broker $.Values.external.enabled }}
{{- $ports := dict }}
{{- if $broker }}{{ $ports = dict "client" 9092 "internal" 9094 }}{{ end }}
{{- if has "controller" $roles }}{{ $_ := set $ports "controller" 9093 }}{{ end }}
{{- if $external }}{{ $_ := set $ports "external" 9095 }}{{ end }}
{{- $labels := set (include "gregor.selector" $ | fromYaml) "app.kubernetes.io/component" $name }}
{{- $selector := dict "matchLabels" $labels }}
{{- /* Zones are no key of topologySpreadConstraints, because the scheduler ignores all constraints for a machine that lacks one key. */}}
{{- $apart := list }}
{{- range $key, $weight := dict "kubernetes.io/hostname" 100 "topology.kubernetes.io/zone" 50 }}
{{- $apart = append $apart (dict "weight" $weight "podAffinityTerm" (dict "topologyKey" $key "labelSelector" $selector)) }}
{{- end }}
{{- $affinity := $pool.affinity | default $.Values.affinity | default dict | deepCopy }}
{{- $affinity = merge $affinity (dict "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $apart)) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "gregor.name" $ }}-{{ $name }}
  labels: {{ merge (include "gregor.labels" $ | fromJson) $labels | toJson }}
  annotations: {gregor/chart: {{ quote $.Chart.Name }}}
spec:
  replicas: {{ $pool.replicas }}
  serviceName: {{ include "gregor.name" $ }}-nodes
  # No node is ready without a majority of the controllers, so all pods start together. files/ready.sh paces upgrades.
  # minReadySeconds is unsafe with this policy: Kubernetes 1.37 replaces all pods at once that have been ready for less.
  podManagementPolicy: Parallel
  selector: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ merge (include "gregor.podLabels" $ | fromJson) $labels | toJson }}
      annotations: {{ merge (dict "checksum/config" (include "gregor.files" $ | sha256sum)) $.Values.podAnnotations | toJson }}
    spec:
      {{- include "gregor.pod" $ | nindent 6 }}
      {{- include "gregor.volumes" $ | nindent 6 }}
        - {name: config, configMap: {name: {{ include "gregor.name" $ }}-config}}
      serviceAccountName: {{ include "gregor.serviceAccount" $ | quote }}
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
          {{- include "gregor.nodeContainer" $ | nindent 10 }}
            - {name: data, mountPath: /var/lib/gregor}
          resources: {{ toJson $pool.resources }}
          ports:
            - {name: http, containerPort: 9404}
            {{- if and $broker ($.Values.schemaRegistry).enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
            {{- range $listener, $port := $ports }}
            - {name: {{ $listener }}, containerPort: {{ $port }}}
            {{- end }}
          env:
            {{- include "gregor.env" $ | nindent 12 }}
            - {name: ROLES, value: {{ join "," $roles | quote }}}
            - {name: FIRST_ID, value: {{ include "gregor.firstId" $name | quote }}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: INDEX, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            {{- if $.Values.racks.enabled }}
            - {name: RACK, valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ $.Values.racks.podLabel }}']"}}}
            {{- end }}
          # The recovery of a large log after a crash may take long.
          startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 1800}
          livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          # Upgrades and evictions wait for ready pods. The Services ignore readiness, because a broker that is not in sync still serves.
          readinessProbe: {exec: {command: [bash, /tmp/ready.sh]}, periodSeconds: 2, timeoutSeconds: 30}
  volumeClaimTemplates:
    # The API server adds the first two fields, and GitOps tools would report their absence as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ $pool.storage }}}}
        {{- with $pool.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
{{- end }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "gregor.name" $ }}
  labels: {{ include "gregor.labels" $ }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "gregor.selector" . | nindent 6 }}
{{- if (.Values.serviceAccount).create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "gregor.serviceAccount" . | quote }}
  labels: {{ include "gregor.labels" . }}
  annotations: {{ .Values.serviceAccount.annotations | default dict | toJson }}
{{- end }}
