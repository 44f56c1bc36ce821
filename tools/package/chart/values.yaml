# The settings of the chart; see larder-kubernetes(7).

# One pod, or three and more. From three on, any one of them may fail.
pods: 3
# To lower `pods`, first retire the last ones, and then repeat the new number here.
shrinkTo: 0

# Makes every rollout wait while a pod is not ready. This needs Kubernetes 1.30 or later, and permission to
# create a ValidatingAdmissionPolicy. Without it, only `helm upgrade` checks the pods, and only at its start.
# Turn it on only while all pods are ready. While a rollout waits, the StatefulSet gets FailedDelete events.
rolloutPolicy: false
# Skips that check for one revision of the release. The refusal names the number. Without rolloutPolicy, the
# rollout then starts at once, and can stop the store for a while.
forceRevision: 0

# An erasure code for large objects, such as "2+1"; read larder-erasure(7) first. K+M needs that many
# pods, with at most M on a node. "off" brings the replicas back, and "" keeps the store's choice.
erasure: ""

image:
  # Build tools/package/Containerfile, and push the image to your registry.
  repository: larder
  # The default is the chart's appVersion, or "latest" in the source tree.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: [] # For example: [{name: my-registry}]

# Each pod has one persistent volume. Helm cannot change these two values later.
storage:
  size: 10Gi
  class: "" # The cluster's default.

# A Secret with root-user, root-password and cluster-secret (at least 32 random characters).
# The store can encrypt objects only if its first root-password has at least 16 characters.
# Without one, the chart generates it. For event notifications, add the key webhooks to your Secret,
# and --webhooks=/run/secrets/store/webhooks to extraArgs.
existingSecret: ""

# Buckets to create if they do not exist.
buckets: []

# Choose this at the installation, because pods with and without TLS cannot work together.
tls:
  enabled: true
  # A Secret with tls.crt, tls.key and ca.crt. Without one, the chart generates it.
  # Your certificate must cover *.larder-pods.NAMESPACE.svc.cluster.local, localhost, 127.0.0.1, and the
  # names that clients use. The ServiceMonitor uses larder.NAMESPACE.svc.cluster.local.
  existingSecret: ""

# Single sign-on with OpenID Connect. larder-sso(7) explains each value as an option of `larder server`.
oidc:
  issuer: "" # An https URL. Without one, single sign-on is off.
  clientId: ""
  # A Secret with the key client-secret. Without one, the client is public.
  existingSecret: ""
  audiences: []
  # The ConfigMap or the Secret that holds the issuer's private CA, if it has one.
  ca: {configMap: "", secret: "", key: ca.crt}
  claim: "" # The default is groups.
  policies: []
  subjects: [] # For example: ["system:serviceaccount:shop:app=readonly"]
  admin: ""
  scopes: []
  parties: []
  rolePolicies: []
  # For the issuer of the Kubernetes cluster itself, add the word ca=/run/secrets/cluster-ca/ca.crt.
  extraIssuers: []
  redirectUri: ""
  otherAddress: false

# Further names under which clients reach the store. A generated certificate covers those that are
# listed at the installation.
names: []

service:
  type: ClusterIP
  annotations: {}

# The console's Service. Each pod has its own sign-ins, so a client's address stays with one pod.
# If you publish the console through an ingress controller, turn on the controller's session affinity too.
consoleService:
  type: ClusterIP
  annotations: {}

# Publishes the S3 endpoint under `host`. The chart configures ingress-nginx through annotations. Any other
# controller must allow large uploads, and with tls.enabled, it must use HTTPS to reach the pods.
ingress:
  enabled: false
  host: ""
  className: ""
  tlsSecret: ""
  annotations: {}

# For the Prometheus operator. The notes of the release show how to add its access key.
serviceMonitor:
  enabled: false
  # A Secret with the keys user, which is "prometheus", and password. Without one, the chart generates it.
  existingSecret: ""
  interval: 15s
  labels: {}

# With "required", two pods never share a node. With "preferred", they do if there is no other way.
# With "", a new store gets "required", and an existing store keeps its choice. Under `helm template` or
# Argo CD, you must choose.
antiAffinity: ""
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# Before you add a memory limit, see 'Memory and time' in larder-sizing(7).
resources:
  requests: {cpu: 100m, memory: 512Mi}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 900
  runAsGroup: 900
  fsGroup: 900
  # Otherwise, every start would change the mode of every file, including the private ones.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

clusterDomain: cluster.local

# Further options for `larder server`, such as ["--replicas", "2"].
extraArgs: []
# Further variables, volumes and mounts, written as in a pod. They can supply a file that extraArgs names,
# a directory for the backup, or an rclone.conf that the variable RCLONE_CONFIG names.
extraEnv: [] # For example: [{name: TZ, value: UTC}]
extraVolumes: [] # For example: [{name: options, configMap: {name: larder-options}}]
extraVolumeMounts: [] # For example: [{name: options, mountPath: /run/options}]
