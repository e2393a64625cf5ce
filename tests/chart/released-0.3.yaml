# Every value of the 0.3 chart, in forms that it accepted. They must keep working.
replicas: 5
image: registry.example/quartermaster:latest
imagePullPolicy: Always
imagePullSecrets: [{ name: registry }]
nodesSecret: nodes
tlsSecret: api-tls
settings:
  shutdown_delay_ms: 5000
  connections: "8192"
  plain_http: "false"
  trusted_proxy: 10.0.0.0/8,192.168.0.0/16
  extra_listen: 0.0.0.0:9200
  backup_folder: /backups
storage: { size: 70Gi, className: fast }
service: { type: LoadBalancer, port: 443, annotations: { example.com/internal: "true" } }
resources: { limits: { memory: 2Gi } }
podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null, runAsNonRoot: true }
affinity: {}
nodeSelector: { disk: ssd }
tolerations: [{ key: licenses, operator: Exists }]
podAnnotations: { example.com/team: licenses }
extraVolumes: [{ name: backups, emptyDir: {} }]
extraVolumeMounts: [{ name: backups, mountPath: /backups }]
serviceMonitor: { enabled: true, labels: { release: prometheus } }
prometheusRule: { enabled: true, labels: { release: prometheus } }
# Never a value of the chart.
replicaCount: 5
