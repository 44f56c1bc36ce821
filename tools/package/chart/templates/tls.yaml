{{- /* The store's own CA exists only inside the pods, where neither clients nor Prometheus could mount it. */}}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- include "larder.checkGenerating" (dict "root" . "name" (include "larder.tlsSecret" .) "setting" "tls.existingSecret") }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "larder.tlsSecret" .)).data }}
{{- if not $data }}
{{- $names := list "localhost" (print "*." (include "larder.podDomain" .)) }}
{{- $console := print (include "larder.name" .) "-console." .Release.Namespace ".svc" }}
{{- $names = concat $names (list $console (print $console "." .Values.clusterDomain)) }}
{{- $addresses := list "127.0.0.1" "::1" }}
{{- range splitList "," (include "larder.names" .) }}
{{- if regexMatch "^[0-9.]+$|:" . }}
{{- $addresses = append $addresses . }}
{{- else }}
{{- $names = append $names . }}
{{- end }}
{{- end }}
{{- $ca := genCA (print (include "larder.name" .) " CA") 3650 }}
{{- $server := genSignedCert (include "larder.name" .) $addresses $names 3650 $ca }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $server.Cert) "tls.key" (b64enc $server.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "larder.tlsSecret" . }}
  {{- include "larder.kept" . | nindent 2 }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
---
# Clients mount this, so that they need no access to the private key.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "larder.name" . }}-ca
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "larder.labels" . | nindent 4 }}
data:
  ca.crt: {{ get $data "ca.crt" | b64dec | quote }}
{{- end }}
