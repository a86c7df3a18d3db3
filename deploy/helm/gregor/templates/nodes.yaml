{{- range $name, $pool := dict "broker" .Values.brokers "controller" .Values.controllers }}
{{- if $pool.replicas }}
{{- $labels := set (include "gregor.selector" $ | fromYaml) "app.kubernetes.io/component" $name }}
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
  {{- if include "gregor.updatesOnDelete" $ }}
  updateStrategy: {type: OnDelete}
  {{- end }}
  selector: {matchLabels: {{ toJson $labels }}}
  template:
    {{- include "gregor.nodePod" (list $ $name) | nindent 4 }}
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
