{{/* The length leaves room for suffixes, such as the revision in a pod's label. */}}
{{- define "larder.name" -}}
{{- contains "larder" .Release.Name | ternary .Release.Name (print .Release.Name "-larder") | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{- define "larder.selector" -}}
app.kubernetes.io/name: larder
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "larder.labels" -}}
{{ include "larder.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ print .Chart.Name "-" .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "larder.scheme" -}}
{{ .Values.tls.enabled | ternary "https" "http" }}
{{- end }}

{{- define "larder.secret" -}}
{{ .Values.existingSecret | default (include "larder.name" .) }}
{{- end }}

{{- define "larder.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (print (include "larder.name" .) "-tls") }}
{{- end }}

{{- define "larder.metricsSecret" -}}
{{ .Values.serviceMonitor.existingSecret | default (print (include "larder.name" .) "-metrics") }}
{{- end }}

{{/*
Is empty unless Helm can read the cluster, which it cannot under `helm template` or Argo CD. A cluster returns
a list even if it has no claims.
*/}}
{{- define "larder.hasCluster" -}}
{{ if lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/*
Fails if a Secret would be generated without a cluster, because every rendering would then replace the Secret.
`setting` is the value that names the user's own Secret instead.
*/}}
{{- define "larder.checkGenerating" -}}
{{- if not (include "larder.hasCluster" .root) }}
{{- fail (printf "cannot generate the Secret %s without access to the cluster, as under 'helm template' or Argo CD, because every rendering would replace it. Name your own Secret in %s; see larder-kubernetes(7), 'Secrets and TLS'. To preview 'helm install' or 'helm upgrade', use --dry-run=server" .name .setting) }}
{{- end }}
{{- end }}

{{/*
Is "required" or "preferred". By default, an existing store keeps its choice, because its volumes may be bound
to a shared node, where "required" would leave a pod unschedulable. After `helm uninstall`, the ConfigMap from
rollback-check.yaml has that choice. An earlier chart has recorded none there, and its default was "preferred".
*/}}
{{- define "larder.antiAffinity" -}}
{{- $name := include "larder.name" . -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-size") -}}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (print "data-" $name "-0") -}}
{{- if .Values.antiAffinity -}}
{{ .Values.antiAffinity }}
{{- else if and (not (include "larder.hasCluster" .)) (gt (int .Values.pods) 1) -}}
{{- fail "cannot tell whether the pods share nodes without access to the cluster, as under 'helm template' or Argo CD. Set antiAffinity to 'required' for a new store, or to 'preferred' if pods share nodes" -}}
{{- else if $live -}}
{{- $rules := dig "spec" "template" "spec" "affinity" "podAntiAffinity" dict $live -}}
{{ hasKey $rules "requiredDuringSchedulingIgnoredDuringExecution" | ternary "required" "preferred" }}
{{- else if and $record $claim -}}
{{ dig "data" "antiAffinity" "preferred" $record }}
{{- else -}}
required
{{- end -}}
{{- end }}

{{/* The name of the Service for clients. */}}
{{- define "larder.host" -}}
{{ include "larder.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The URL that new access keys and shared links name. */}}
{{- define "larder.s3Url" -}}
{{- if .Values.ingress.enabled -}}
{{ .Values.ingress.tlsSecret | empty | ternary "http" "https" }}://{{ .Values.ingress.host }}
{{- else -}}
{{ include "larder.scheme" . }}://{{ include "larder.host" . }}:9000
{{- end -}}
{{- end }}

{{/* Each pod has a name in this domain. */}}
{{- define "larder.podDomain" -}}
{{ include "larder.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The names of the pods, separated by commas. */}}
{{- define "larder.machines" -}}
{{- range $i := until (int .Values.pods) -}}
{{ if $i }},{{ end }}{{ include "larder.name" $ }}-{{ $i }}.{{ include "larder.podDomain" $ }}
{{- end -}}
{{- end }}

{{/* The names under which clients reach the store, separated by commas. */}}
{{- define "larder.names" -}}
{{- $name := include "larder.name" . -}}
{{- $qualified := print $name "." .Release.Namespace -}}
{{- $own := list (include "larder.host" .) (print $qualified ".svc") $qualified $name -}}
{{ concat $own .Values.names (list .Values.ingress.host) | compact | uniq | join "," }}
{{- end }}

{{- define "larder.image" -}}
{{ printf "%s:%v" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion | default "latest") }}
{{- end }}

{{/* An admission policy belongs to no namespace, so its name includes the release's namespace. */}}
{{- define "larder.rolloutPolicy" -}}
{{ include "larder.name" . }}.{{ .Release.Namespace }}
{{- end }}

{{/*
Fails if a rollout of the first `pods` pods would stop a running pod while another pod is not ready. Kubernetes
starts with the highest number, and waits only for the pods that it has already replaced.
*/}}
{{- define "larder.checkRollout" -}}
{{- $unready := "" }}
{{- range $i := until .pods }}
{{- $name := print (include "larder.name" $.root) "-" $i }}
{{- $pod := lookup "v1" "Pod" $.root.Release.Namespace $name }}
{{- $status := dig "metadata" "deletionTimestamp" "" $pod | empty | ternary (dig "status" dict $pod) dict }}
{{- range $status.containerStatuses }}
{{- if and $unready (eq .name "larder") .started }}
{{- fail (printf "the upgrade would restart %s while %s is not ready, which can stop the store. Bring %s back first. If it needs this upgrade, add --set forceRevision=%d; see larder-kubernetes(7), 'Upgrade'" $name $unready $unready $.root.Release.Revision) }}
{{- end }}
{{- end }}
{{- $isReady := false }}
{{- range $status.conditions }}
{{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
{{- end }}
{{- if not (or $isReady $unready) }}
{{- $unready = $name }}
{{- end }}
{{- end }}
{{- end }}

{{/* What the store's pods have in common with the pod that checks a rollback. */}}
{{- define "larder.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The metadata of an object that, like the volumes, outlasts `helm uninstall`. */}}
{{- define "larder.kept" -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "larder.labels" . | nindent 2 }}
annotations:
  helm.sh/resource-policy: keep
{{- end }}
