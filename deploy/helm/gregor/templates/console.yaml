{{- if (.Values.console).enabled }}
{{- $console := .Values.console }}
{{- $name := print (include "gregor.name" .) "-console" }}
{{- $labels := set (include "gregor.selector" . | fromYaml) "app.kubernetes.io/name" "gregor-console" }}
{{- $certificate := $console.tlsSecret | default .Values.tls.secret }}
{{- $service := print $name "." .Release.Namespace }}
{{- $hosts := list $name $service (print $service ".svc") (print $service ".svc." .Values.clusterDomain) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . }}
data:
  {{- (.Files.Glob "files/console.sh").AsConfig | nindent 2 }}
  client.properties: |
    bootstrap.servers={{ include "gregor.bootstrap" . }}:9092
    security.protocol={{ include "gregor.protocol" . }}
    {{- if .Values.tls.secret }}
    ssl.truststore.type=PEM
    ssl.truststore.location=/etc/gregor-tls/ca.crt
    {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . }}
spec:
  replicas: 1 # logins and previews are in the memory of one pod
  selector: {matchLabels: {{ toJson $labels }}}
  template:
    metadata:
      labels: {{ merge (include "gregor.podLabels" . | fromJson) $labels | toJson }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- /* It gets neither the passwords nor the service account of the nodes, which may have access to the store. */}}
      {{- include "gregor.pod" . | nindent 6 }}
      {{- include "gregor.besideBrokers" . | nindent 6 }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: tmp, emptyDir: {medium: Memory}}
        {{- with .Values.tls.secret }}
        - {name: tls, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
        {{- end }}
        {{- with $certificate }}
        - {name: https, secret: {secretName: {{ quote . }}}}
        {{- end }}
      containers:
        - name: gregor
          command: [bash, /etc/gregor/console.sh]
          args:
            - --listen=:9080
            - --command-config=/etc/gregor/client.properties
            - --allowed-hosts={{ concat $hosts ($console.allowedHosts | default list) | join "," }}
            - {{ if .Values.auth.secret }}--login{{ else }}--allow-anonymous{{ end }}
            - --read-only={{ $console.readOnly | default false }}
            - --hide-records={{ $console.hideRecords | default false }}
            {{- if $certificate }}
            - --tls-cert=/etc/gregor-https/tls.crt
            - --tls-key=/etc/gregor-https/tls.key
            {{- end }}
            {{- range $console.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "gregor.container" . | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /etc/gregor}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/gregor-tls}
            {{- end }}
            {{- if $certificate }}
            - {name: https, mountPath: /etc/gregor-https}
            {{- end }}
          resources: {{ $console.resources | default (fromYaml "{requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 512Mi}}") | toJson }}
          ports: [{name: console, containerPort: 9080}]
          readinessProbe: {tcpSocket: {port: console}, periodSeconds: 5}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . }}
spec:
  selector: {{ toJson $labels }}
  ports: [{name: console, port: 9080}]
{{- end }}
