{{- range $step, $events := dict "before" "pre-upgrade,pre-rollback" "after" "post-install,post-upgrade,post-rollback" }}
{{- $name := print (include "gregor.name" $) "-" $step }}
{{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $earlyHook := merge (dict "helm.sh/hook-weight" "-1") $hook }}
{{- $account := include "gregor.serviceAccount" $ }}
{{- if and (eq $step "before") ($.Values.serviceAccount).create }}
{{- $account = $name }}
---
# The account of the nodes may not exist before the upgrade.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" $ }}
  annotations: {{ merge (dict) $earlyHook ($.Values.serviceAccount.annotations | default dict) | toJson }}
{{- end }}
---
# The Job has its own files, because before an upgrade those of the nodes are still the old ones.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" $ }}
  annotations: {{ toJson $earlyHook }}
data:
  {{- ($.Files.Glob "files/hook.sh").AsConfig | nindent 2 }}
  {{- include "gregor.files" $ | nindent 2 }}
  {{- include "gregor.nodes" $ | trim | nindent 2 }}
  {{- if eq $step "after" }}
  declared.sh: {{ include "gregor.declared" $ | trim | toYaml | indent 2 | trim }}
  {{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" $ }}
  annotations: {{ merge (dict) (($.Values.jobs).annotations | default dict) $hook | toJson }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ int $.Values.hookTimeoutSeconds }}
  template:
    metadata:
      labels: {{ include "gregor.podLabels" $ }}
      annotations: {{ merge (dict) (($.Values.jobs).podAnnotations | default dict) ($.Values.podAnnotations | default dict) | toJson }}
    spec:
      {{- include "gregor.pod" $ | nindent 6 }}
      {{- include "gregor.volumes" $ | nindent 6 }}
        - {name: config, configMap: {name: {{ $name }}}}
      restartPolicy: Never
      serviceAccountName: {{ quote $account }}
      {{- include "gregor.besideBrokers" $ | nindent 6 }}
      containers:
        - name: gregor
          command: [bash, /etc/gregor/hook.sh, {{ $step }}]
          {{- include "gregor.nodeContainer" $ | nindent 10 }}
          resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 512Mi}}
          env:
            {{- include "gregor.env" $ | nindent 12 }}
{{- end }}
