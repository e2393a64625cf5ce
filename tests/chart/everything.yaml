# The values and forms that were added after 0.3.
settings:
  trusted_proxy: [10.0.0.0/8, "fd00::/8"]
  extra_listen: ["[::]:9200"]
  drain_timeout_ms: 1000000
  drop_when_full: false
  hold_upgrade: true
  request_threads: 0
tlsServerName: licenses.example
rollout:
  image: quartermaster:0.16.0
  podAnnotations: { linkerd.io/inject: disabled }
  resources: { limits: { memory: 128Mi } }
job: { podAnnotations: { linkerd.io/inject: disabled } }
requireSeparateMachines: true
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - { topologyKey: example.com/rack, labelSelector: { matchLabels: { app: database } } }
service:
  type: LoadBalancer
  labels: { team: licenses }
  externalTrafficPolicy: Local
  # Kubernetes gives other Services random ports above 30085.
  nodePort: 30080
  loadBalancerClass: example.com/internal
  loadBalancerSourceRanges: [10.0.0.0/8]
  ipFamilyPolicy: RequireDualStack
  ipFamilies: [IPv6, IPv4]
networkPolicy:
  enabled: true
  apiFrom: [{ ipBlock: { cidr: 10.0.0.0/8 } }]
  metricsFrom: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
topologySpreadConstraints: [{ maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule }]
serviceAccountName: default
extraEnv: [{ name: TZ, value: UTC }]
priorityClassName: system-cluster-critical
podLabels: { team: licenses, app.kubernetes.io/name: ignored }
dnsConfig: { options: [{ name: timeout, value: "1" }] }
serviceMonitor:
  enabled: true
  interval: 30s
  cluster: eu-1
  relabelings: [{ action: labeldrop, regex: container }]
  metricRelabelings: [{ action: drop, sourceLabels: [__name__], regex: quartermaster_source_.* }]
prometheusRule: { enabled: true }
