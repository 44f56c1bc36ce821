{{- if .Values.serviceMonitor.enabled }}
{{- if not .Values.tls.enabled }}
{{- fail "serviceMonitor.enabled needs tls.enabled, because the store accepts Prometheus's password only over TLS" }}
{{- end }}
{{- $secret := include "larder.metricsSecret" . }}
{{- if not .Values.serviceMonitor.existingSecret }}
{{- include "larder.checkGenerating" (dict "root" . "name" $secret "setting" "serviceMonitor.existingSecret") }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $secret).data | default dict }}
{{- $password := get $old "password" | b64dec | default (randAlphaNum 40) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  {{- include "larder.kept" . | nindent 2 }}
data:
  user: {{ b64enc "prometheus" | quote }}
  password: {{ b64enc $password | quote }}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "larder.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- mergeOverwrite (include "larder.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "larder.selector" . | nindent 6 }}
      app.kubernetes.io/component: pods
  endpoints:
    {{- range $port, $job := dict "api" "larder-master" "volume" "larder-volume" }}
    - port: {{ $port }}
      path: /admin/metrics
      interval: {{ $.Values.serviceMonitor.interval }}
      scheme: https
      tlsConfig:
        serverName: {{ include "larder.host" $ }}
        ca:
          secret: {name: {{ include "larder.tlsSecret" $ | quote }}, key: ca.crt}
      {{- if eq $port "api" }}
      basicAuth:
        username: {name: {{ quote $secret }}, key: user}
        password: {name: {{ quote $secret }}, key: password}
      {{- end }}
      # The alert rules and the dashboard use these labels.
      relabelings:
        - {targetLabel: job, replacement: {{ $job }}}
        - {targetLabel: store, replacement: {{ $.Release.Namespace }}/{{ include "larder.name" $ }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
    {{- end }}
{{- end }}
