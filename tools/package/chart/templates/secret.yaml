{{- if not .Values.existingSecret }}
{{- include "larder.checkGenerating" (dict "root" . "name" (include "larder.secret" .) "setting" "existingSecret") }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "larder.secret" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "larder.secret" . }}
  {{- include "larder.kept" . | nindent 2 }}
data:
  root-user: {{ get $old "root-user" | default (b64enc "root") | quote }}
  root-password: {{ get $old "root-password" | default (randAlphaNum 40 | b64enc) | quote }}
  cluster-secret: {{ get $old "cluster-secret" | default (randAlphaNum 64 | b64enc) | quote }}
{{- end }}
