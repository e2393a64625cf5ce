# See docs/kubernetes.md for how to install, scale and repair a cluster.

# Three or five. Each node needs a prepared file in the Secret.
replicas: 3

# Build the image with `docker build .` and push it to your own registry.
image: quartermaster:local
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The Secret that contains the files from `cluster prepare`. Defaults to RELEASE-nodes.
nodesSecret: ""
# A Secret with tls.crt and tls.key for the API, such as one from cert-manager. If empty, the cluster's own CA is used.
tlsSecret: ""

# Node settings, using the keys listed in docs/configuration.md.
settings:
  # A stopping node keeps serving for this long, so that the Service has time to remove it.
  shutdown_delay_ms: 5000

storage:
  size: 10Gi
  # If empty, the default storage class is used.
  className: ""

service:
  type: ClusterIP
  port: 8089
  annotations: {}

resources:
  requests: { cpu: 250m, memory: 512Mi }

# OpenShift assigns its own ids, so set the first three values to null there.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }

# If empty, the pods are spread across different machines where possible.
affinity: {}
nodeSelector: {}
tolerations: []
podAnnotations: {}

# Additional volumes, for example for the backup_folder setting.
extraVolumes: []
extraVolumeMounts: []

# Both of these require the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
