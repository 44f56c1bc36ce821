{{- /*
`helm rollback` renders nothing, but runs the hooks of the revision that it returns to. This hook compares
that revision's number of pods with the current one.

Without a cluster, as under `helm template`, the hook is left out, because kubectl would apply it as an
ordinary pod.
*/}}
{{- if include "larder.hasCluster" . }}
{{- $name := include "larder.name" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-size
  {{- include "larder.kept" . | nindent 2 }}
data:
  pods: {{ .Values.pods | quote }}
  antiAffinity: {{ include "larder.antiAffinity" . }}
---
# This pod lacks the store's labels, so that neither the Services nor the disruption budget count it.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-rollback-must-keep-all-pods
  namespace: {{ .Release.Namespace | quote }}
  labels:
    sidecar.istio.io/inject: "false" # A sidecar would keep the pod from ending.
  annotations:
    linkerd.io/inject: disabled
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "larder.podSettings" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: check
      image: {{ include "larder.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command:
        - sh
        - -c
        - |
          [ "${PODS:-0}" -le {{ .Values.pods }} ] && exit
          echo "The store has $PODS pods, and rolling back to {{ .Values.pods }} can lose data."
          echo "If the release is now pending, roll back to the revision that 'helm history' shows as deployed."
          echo "To restore other settings, use 'helm upgrade' with pods=$PODS."
          exit 1
      env:
        - name: PODS
          valueFrom:
            configMapKeyRef: {name: {{ $name }}-size, key: pods, optional: true}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      resources:
        requests: {cpu: 100m, memory: 64Mi}
        limits: {cpu: 100m, memory: 64Mi}
{{- end }}
