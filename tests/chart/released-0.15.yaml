# Every value of the 0.15 chart, in forms that it accepted. They must keep working.
replicas: 5
image: registry.example/quartermaster:latest
imagePullPolicy: Always
imagePullSecrets: [{ name: registry }]
nodesSecret: nodes
tlsSecret: api-tls
tlsServerName: licenses.example
settings:
  shutdown_delay_ms: 5000
  trusted_proxy: [10.0.0.0/8, 192.168.0.0/16]
  extra_listen: ["[::]:9200"]
  backup_folder: /backups
  drop_when_full: false
  hold_upgrade: true
  oidc: [{ name: ci, issuer: "https://ci.example", audience: "https://quartermaster.example" }]
storage: { size: 70Gi, className: fast }
rollout:
  enabled: true
  image: quartermaster:0.7.0
  podAnnotations: { linkerd.io/inject: disabled }
  resources: { limits: { memory: 128Mi } }
service:
  type: LoadBalancer
  port: 443
  annotations: { example.com/internal: "true" }
  labels: { team: licenses }
  externalTrafficPolicy: Local
  # These values are installed several times in one Kubernetes cluster, so they cannot claim a port.
  nodePort: null
  loadBalancerClass: example.com/internal
  loadBalancerSourceRanges: [10.0.0.0/8]
  ipFamilyPolicy: RequireDualStack
  ipFamilies: [IPv6, IPv4]
networkPolicy:
  enabled: true
  apiFrom: [{ ipBlock: { cidr: 10.0.0.0/8 } }]
  metricsFrom: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
resources: { limits: { memory: 2Gi } }
podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null, runAsNonRoot: true }
affinity: {}
requireSeparateMachines: true
topologySpreadConstraints: [{ maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule }]
podAnnotations: { example.com/team: licenses }
serviceAccountName: default
extraEnv: [{ name: TZ, value: UTC }]
nodeSelector: { disk: ssd }
tolerations: [{ key: licenses, operator: Exists }]
priorityClassName: system-cluster-critical
podLabels: { team: licenses }
dnsConfig: { options: [{ name: timeout, value: "1" }] }
extraVolumes: [{ name: backups, emptyDir: {} }]
extraVolumeMounts: [{ name: backups, mountPath: /backups }]
serviceMonitor:
  enabled: true
  labels: { release: prometheus }
  interval: 30s
  cluster: eu-1
  relabelings: [{ action: labeldrop, regex: container }]
  metricRelabelings: [{ action: drop, sourceLabels: [__name__], regex: quartermaster_source_.* }]
prometheusRule: { enabled: true, labels: { release: prometheus } }
job: { run: "", pod: 0, file: "", args: [], podAnnotations: { linkerd.io/inject: disabled } }
