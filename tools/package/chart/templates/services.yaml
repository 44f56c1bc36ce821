{{- $scheme := include "larder.scheme" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "larder.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "larder.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "larder.selector" . | nindent 4 }}
  ports:
    - {name: s3, port: 9000, appProtocol: {{ $scheme }}}
    - {name: api, port: 3000, appProtocol: {{ $scheme }}}
---
{{- /* With --reuse-values, a release of an earlier chart lacks this value. */}}
{{- $console := .Values.consoleService | default dict }}
# The console has its own Service, so that publishing the S3 endpoint does not publish it too.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "larder.name" . }}-console
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "larder.labels" . | nindent 4 }}
  {{- with $console.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $console.type | default "ClusterIP" }}
  sessionAffinity: ClientIP
  selector: {{- include "larder.selector" . | nindent 4 }}
  ports:
    - {name: console, port: 3080, appProtocol: {{ $scheme }}}
---
# This Service gives each pod its name. The pods must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "larder.name" . }}-pods
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "larder.labels" . | nindent 4 }}
    app.kubernetes.io/component: pods
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "larder.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 3000}
    - {name: volume, port: 3001}
