# See docs/operate/kubernetes.md for how to install and upgrade a cluster.

# Three or five. Each node needs a prepared file in the Secret. 0 stops the cluster and keeps its data.
replicas: 3

# Build the image with `docker build .` and push it to your own registry.
image: quartermaster:local
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The Secret that contains the files from `cluster prepare`. Defaults to RELEASE-nodes.
nodesSecret: ""
# A Secret with tls.crt and tls.key for the API, such as one from cert-manager. If empty, the cluster's own CA is used.
tlsSecret: ""
# A name that this certificate is valid for. The client Job needs it unless the certificate lists the pods' host names.
tlsServerName: ""

# Node settings, using the keys listed in docs/reference/settings.md.
settings:
  # A stopping node keeps serving for this long, so that the Service has time to remove it.
  shutdown_delay_ms: 5000
  # OpenID Connect providers; see docs/reference/oidc.md. The audience is any name for this cluster, such as its URL.
  # oidc:
  #   - { name: gitlab, issuer: "https://gitlab.com", audience: "https://quartermaster.example" }
  #   - { name: github, issuer: "https://token.actions.githubusercontent.com", audience: "https://quartermaster.example" }
  #   # Pods in this Kubernetes cluster. Naming these files makes the chart mount the nodes' service account token.
  #   - name: kubernetes
  #     issuer: https://kubernetes.default.svc.cluster.local
  #     audience: https://quartermaster.example
  #     keys_url: https://kubernetes.default.svc/openid/v1/jwks
  #     ca: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
  #     token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  #   # People. Mount the Secret with extraVolumes and extraVolumeMounts.
  #   - name: corp
  #     issuer: https://login.example/realms/corp
  #     client_id: quartermaster
  #     client_secret_file: /oidc/client-secret
  #     redirect: https://quartermaster.example/ui/oidc/callback

storage:
  # A new cluster limits its retention to fit this size. 75Gi holds the full default retention.
  # Kubernetes does not allow changing either value later; to grow the claims, see docs/operate/kubernetes-maintenance.md.
  size: 10Gi
  # If empty, the default storage class is used.
  className: ""

# A small Deployment that replaces outdated pods, but only while the other pods are ready.
rollout:
  # If false, Kubernetes replaces the pods itself, even if another pod is down. That can cause an outage.
  enabled: true
  # Defaults to `image`.
  image: ""
  # For example, to keep the pod out of a service mesh.
  podAnnotations: {}
  # Unless you change these, the chart adds limits of 100m and 128Mi.
  resources:
    requests: { cpu: 10m, memory: 32Mi }

service:
  type: ClusterIP
  port: 8089
  annotations: {}
  labels: {}
  # For NodePort and LoadBalancer. `Local` preserves the clients' addresses, by which lockouts are counted.
  externalTrafficPolicy: ""
  nodePort: null
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  # These two also apply to the pods' headless Service. The nodes listen on both families.
  ipFamilyPolicy: ""
  ipFamilies: []

# Restricts incoming connections. The peer port is only open to this release.
networkPolicy:
  enabled: false
  # Who may use the API, as a list of NetworkPolicy peers. If empty, everyone may.
  apiFrom: []
  # Who may read the metrics, which need no credentials. If empty, only this release may.
  metricsFrom: []

resources:
  requests: { cpu: 250m, memory: 512Mi }

# OpenShift assigns its own ids, so set the first three values to null there.
# If you change runAsUser later, also change fsGroup, so that the new user gets access to the existing files.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }

# If empty, the nodes are spread across different machines where possible.
affinity: {}
# If true, a pod stays pending rather than share a machine with another node. This rule is added to `affinity`.
requireSeparateMachines: false
# If empty, the nodes are spread across different zones where possible. `labelSelector` defaults to the nodes' labels.
topologySpreadConstraints: []
podAnnotations: {}
# An existing service account for the nodes. It needs no permissions.
serviceAccountName: ""
extraEnv: []

# These also apply to the rollout pod and to Jobs.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
dnsConfig: {}

# Additional volumes for the nodes and for Jobs, for example for the backup_folder setting.
extraVolumes: []
extraVolumeMounts: []

# Both of these require the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
  interval: 15s
  # If set, every series gets this `cluster` label, and the pod's name as its `instance`. This starts new series.
  cluster: ""
  relabelings: []
  metricRelabelings: []
prometheusRule:
  # The rules cover every release that Prometheus scrapes, so enable them in only one.
  enabled: false
  labels: {}

# A Job for a one-time procedure. Render it with `helm template`, as docs/operate/kubernetes-recovery.md describes.
job:
  # restore, rescue, verify, reset-admin, cert or client
  run: ""
  # The number of the pod whose claim the Job uses.
  pod: 0
  # For restore: the backup's path in one of extraVolumeMounts. If empty, it is read from standard input.
  file: ""
  # Additional arguments; for client, the whole command.
  args: []
  # For example, to keep the pod out of a service mesh, whose sidecar may keep a Job from finishing.
  podAnnotations: {}
