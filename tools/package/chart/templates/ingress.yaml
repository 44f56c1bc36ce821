{{- if .Values.ingress.enabled }}
{{- $host := required "ingress.enabled needs the name of the S3 endpoint. Set ingress.host" .Values.ingress.host }}
{{- /* By default, ingress-nginx refuses objects above 1 MB, and spools uploads to disk. Other controllers ignore these. */}}
{{- $defaults := dict
    "nginx.ingress.kubernetes.io/backend-protocol" (include "larder.scheme" . | upper)
    "nginx.ingress.kubernetes.io/proxy-body-size" "0"
    "nginx.ingress.kubernetes.io/proxy-request-buffering" "off" }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "larder.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "larder.labels" . | nindent 4 }}
  annotations: {{- mergeOverwrite $defaults .Values.ingress.annotations | toYaml | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls:
    - {hosts: [{{ quote $host }}], secretName: {{ quote . }}}
  {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ include "larder.name" . }}, port: {name: s3}}
{{- end }}
