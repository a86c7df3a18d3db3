{{- $backup := .Values.backup | default dict }}
{{- if and $backup.url $backup.claim }}
{{- fail "set either backup.url or backup.claim" }}
{{- end }}
{{- if or $backup.url $backup.claim }}
{{- /* The alert GregorBackupStopped finds the CronJob by the end of its name, which has at most 52 characters. */}}
{{- $cluster := include "gregor.name" . }}
{{- if gt (len $cluster) 38 }}{{ $cluster = printf "%.31s-%.6s" $cluster (sha256sum $cluster) }}{{ end }}
{{- $name := print $cluster "-gregor-backup" }}
{{- $folder := "/var/lib/gregor-backup" }}
{{- /* The pod is that of a hook, but the backup's Secret takes the place of that of tiered storage. */}}
{{- $pod := dict "Chart" .Chart "Release" .Release "Values" (deepCopy .Values) }}
{{- with $backup.secret }}{{ $_ := set $pod.Values "tieredStorage" (dict "secret" .) }}{{ end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . }}
data:
  {{- (.Files.Glob "files/backup.sh").AsConfig | nindent 2 }}
  {{- include "gregor.files" . | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . }}
spec:
  schedule: {{ $backup.schedule | default "@hourly" | quote }}
  suspend: {{ $backup.suspend | default false }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels: {{ include "gregor.labels" . }}
    spec:
      backoffLimit: 0 # the next run continues
      template:
        metadata:
          labels: {{ include "gregor.podLabels" . }}
          annotations: {{ merge (dict) ((.Values.jobs).podAnnotations | default dict) (.Values.podAnnotations | default dict) | toJson }}
        spec:
          {{- include "gregor.pod" . | nindent 10 }}
          {{- include "gregor.volumes" $pod | nindent 10 }}
            - {name: config, configMap: {name: {{ $name }}}}
            {{- with $backup.claim }}
            - {name: gregor-backup, persistentVolumeClaim: {claimName: {{ quote . }}}}
            {{- end }}
          restartPolicy: Never
          serviceAccountName: {{ include "gregor.serviceAccount" . | quote }}
          {{- include "gregor.besideBrokers" . | nindent 10 }}
          containers:
            - name: gregor
              command: [bash, /etc/gregor/backup.sh]
              {{- include "gregor.nodeContainer" $pod | nindent 14 }}
                {{- if $backup.claim }}
                - {name: gregor-backup, mountPath: {{ $folder }}}
                {{- end }}
              resources: {{ $backup.resources | default (fromYaml "{requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1Gi}}") | toJson }}
              env:
                - {name: BACKUP_PLACE, value: {{ $backup.url | default $folder | quote }}}
                - {name: BACKUP_KEEP, value: {{ $backup.keep | default "" | quote }}}
                {{- include "gregor.env" . | nindent 16 }}
{{- end }}
