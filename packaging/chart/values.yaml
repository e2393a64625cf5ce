# docs/kubernetes.md says how to install, scale and repair.

# Three or five. Each needs its file in the Secret.
replicas: 3

# Build it with `docker build .`, and push it to a registry of yours.
image: quartermaster:local
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The Secret with the files of `cluster prepare`. Empty: RELEASE-nodes.
nodesSecret: ""
# A Secret with tls.crt and tls.key for the API, as cert-manager makes it. Empty: certificates of the cluster's own CA.
tlsSecret: ""

# Settings of a node, by their names in docs/configuration.md.
settings:
  # A node that stops goes on serving for this long, until the Service has dropped it.
  shutdown_delay_ms: 5000

storage:
  size: 10Gi
  # Empty: the default class.
  className: ""

service:
  type: ClusterIP
  port: 8089
  annotations: {}

resources:
  requests: { cpu: 250m, memory: 512Mi }

# On OpenShift, which chooses the ids itself, set the first three to null.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }

# Empty: pods go to different machines where that is possible.
affinity: {}
nodeSelector: {}
tolerations: []
podAnnotations: {}

# For example for the setting backup_folder.
extraVolumes: []
extraVolumeMounts: []

# Both need the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
