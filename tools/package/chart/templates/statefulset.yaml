{{- if eq (int .Values.pods) 2 }}
{{- fail "pods cannot be 2, because the store would stop if either pod failed. Choose 1, or 3 or more" }}
{{- end }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "larder.name" .) }}
{{- $had := dig "spec" "replicas" 0 $live | int }}
{{- /* The claims outlast `helm uninstall` and `helm rollback`. */}}
{{- $prefix := print "data-" (include "larder.name" .) "-" }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if and (regexMatch (print "^" (regexQuoteMeta $prefix) "[0-9]+$") .metadata.name) (not .metadata.deletionTimestamp) }}
{{- $had = trimPrefix $prefix .metadata.name | atoi | add1 | max $had | int }}
{{- end }}
{{- end }}
{{- if and (lt (int .Values.pods) $had) (ne (int .Values.shrinkTo) (int .Values.pods)) }}
{{- fail (printf "pods is %d, but the store has %d pods or their volumes, and removing several at once can lose data. Keep pods=%d, or retire the last pods as in larder-kubernetes(7), and add shrinkTo=%d" (int .Values.pods) $had $had (int .Values.pods)) }}
{{- end }}
{{- /* Helm creates a new policy only after it has changed the StatefulSet, which is too late for this upgrade. */}}
{{- $waits := and .Values.rolloutPolicy (lookup "admissionregistration.k8s.io/v1" "ValidatingAdmissionPolicyBinding" "" (include "larder.rolloutPolicy" .)) }}
{{- /* If pods were scaled away, the others may be unready until this upgrade brings those pods back. */}}
{{- $replicas := dig "spec" "replicas" 0 $live | int }}
{{- $restores := lt $replicas (min $had .Values.pods) }}
{{- if not (or $waits $restores (eq (int .Values.forceRevision) .Release.Revision)) }}
{{- include "larder.checkRollout" (dict "root" . "pods" (min $replicas .Values.pods | int)) }}
{{- end }}
{{- /* With --reuse-values, a release of an earlier chart lacks these values. */}}
{{- $oidc := (.Values.oidc | default dict).issuer | empty | ternary dict .Values.oidc }}
{{- $oidcCa := $oidc.ca | default dict }}
{{- $hasOidcCa := or $oidcCa.configMap $oidcCa.secret }}
{{- if and $oidc (not (or $oidc.clientId $oidc.audiences $oidc.parties)) }}
{{- fail "oidc.issuer needs an audience for its tokens. Set oidc.clientId for the console, or oidc.audiences for workloads" }}
{{- end }}
{{- if and $oidcCa.configMap $oidcCa.secret }}
{{- fail "oidc.ca names both a ConfigMap and a Secret. Set only one of them" }}
{{- end }}
{{- $scheme := include "larder.scheme" . | upper -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "larder.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "larder.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.pods }}
  serviceName: {{ include "larder.name" . }}-pods
  # No pod becomes ready alone. Updates replace one pod at a time, but see rollout-policy.yaml.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "larder.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "larder.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "larder.podSettings" . | nindent 6 }}
      terminationGracePeriodSeconds: 45
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "larder.selector" . | fromYaml)) }}
          {{- if eq (include "larder.antiAffinity" .) "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
          {{- end }}
      containers:
        - name: larder
          image: {{ include "larder.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [larder, server]
          args:
            - --machines={{ include "larder.machines" . }}
            - {{ print "--name=" (include "larder.names" .) | quote }}
            - {{ print "--s3-url=" (include "larder.s3Url" .) | quote }}
            - --zone=$(NODE_NAME) # Pods that share a node fail together.
            - --relay
            - --secret=/run/secrets/store/cluster-secret
            - --root-password-file=/run/secrets/store/root-password
            {{- if .Values.tls.enabled }}
            - --tls-cert=/run/secrets/tls/tls.crt
            - --tls-key=/run/secrets/tls/tls.key
            - --tls-ca=/run/secrets/tls/ca.crt
            {{- else }}
            - --no-tls
            {{- end }}
            {{- if or .Values.erasure (kindIs "bool" .Values.erasure) }}
            - --erasure={{ .Values.erasure | default "off" }}
            {{- end }}
            {{- with .Values.buckets }}
            - {{ print "--buckets=" (join "," .) | quote }}
            {{- end }}
            {{- range $option, $value := dict "issuer" $oidc.issuer "client-id" $oidc.clientId "audience" $oidc.audiences
                "claim" $oidc.claim "policies" $oidc.policies "subject" $oidc.subjects "admin" $oidc.admin "scopes" $oidc.scopes
                "party" $oidc.parties "role-policies" $oidc.rolePolicies "extra-issuer" $oidc.extraIssuers
                "redirect-uri" $oidc.redirectUri "other-address" $oidc.otherAddress }}
            {{- with $value }}
            - {{ print "--oidc-" $option "=" (join "," .) | quote }}
            {{- end }}
            {{- end }}
            {{- if $oidc.existingSecret }}
            - --oidc-client-secret-file=/run/secrets/oidc/client-secret
            {{- end }}
            {{- if $hasOidcCa }}
            - --oidc-ca=/run/secrets/oidc-ca/ca.crt
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
            - /var/lib/larder/store
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            - name: LARDER_ROOT_USER
              valueFrom:
                secretKeyRef: {name: {{ include "larder.secret" . | quote }}, key: root-user}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: s3, containerPort: 9000}
            - {name: api, containerPort: 3000}
            - {name: volume, containerPort: 3001}
            - {name: console, containerPort: 3080}
          # An empty pod fails this probe while it waits for the others, and any pod fails it while it
          # rebuilds the index. A restart would begin that again, so the threshold amounts to 30 days.
          startupProbe:
            httpGet: {path: /admin/health, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1296000
          livenessProbe:
            httpGet: {path: /admin/health, port: api, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          # The threshold outlasts an election, during which every pod fails this probe and holds its requests.
          # It must take less time than LEAD_MS in master/http/rejoining.c.
          readinessProbe:
            httpGet: {path: "/admin/ready?serving", port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 8
          # The Service keeps sending new connections for a moment after a pod has been deleted.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/larder}
            - {name: tmp, mountPath: /tmp} # For `larder verify`.
            - {name: store, mountPath: /run/secrets/store, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /run/secrets/tls, readOnly: true}
            {{- end }}
            {{- if .Values.serviceMonitor.enabled }}
            - {name: metrics, mountPath: /run/secrets/metrics, readOnly: true}
            {{- end }}
            {{- if $oidc.existingSecret }}
            - {name: oidc, mountPath: /run/secrets/oidc, readOnly: true}
            {{- end }}
            {{- if $oidc.extraIssuers }}
            - {name: cluster-ca, mountPath: /run/secrets/cluster-ca, readOnly: true}
            {{- end }}
            {{- if $hasOidcCa }}
            - {name: oidc-ca, mountPath: /run/secrets/oidc-ca, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: store
          secret: {secretName: {{ include "larder.secret" . | quote }}, defaultMode: 0440}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ include "larder.tlsSecret" . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- if .Values.serviceMonitor.enabled }}
        - name: metrics
          secret: {secretName: {{ include "larder.metricsSecret" . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- if $oidc.extraIssuers }}
        - {name: cluster-ca, configMap: {name: kube-root-ca.crt}}
        {{- end }}
        {{- with $oidc.existingSecret }}
        - name: oidc
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
            items: [{key: client-secret, path: client-secret}]
        {{- end }}
        {{- if $hasOidcCa }}
        - name: oidc-ca
          {{- if $oidcCa.configMap }}
          configMap:
            name: {{ quote $oidcCa.configMap }}
          {{- else }}
          secret:
            secretName: {{ quote $oidcCa.secret }}
          {{- end }}
            items: [{key: {{ $oidcCa.key | default "ca.crt" | quote }}, path: ca.crt}]
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size | quote }}}
