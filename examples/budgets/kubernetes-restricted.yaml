# Runs a log shipper and the agent in an application's pod, under the restricted Pod Security Standard. kubernetes.yaml
# explains the sidecar, and how to create the ConfigMap and the Secret.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: application
spec:
  selector:
    matchLabels: { app: application }
  template:
    metadata:
      labels: { app: application }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: agent
          image: quartermaster:local
          restartPolicy: Always
          # The agent reports under the pod's name.
          args: [agent, --config=/etc/shipper/agent.toml, "--metrics-listen=0.0.0.0:8092", --ephemeral]
          startupProbe: { httpGet: { path: /livez, port: 8092 }, periodSeconds: 1, failureThreshold: 60 }
          livenessProbe: { httpGet: { path: /livez, port: 8092 } }
          resources:
            limits: { cpu: 100m, memory: 128Mi }
          securityContext: &restricted
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/shipper, readOnly: true }
            - { name: credentials, mountPath: /etc/quartermaster, readOnly: true }
            - { name: state, mountPath: /var/lib/quartermaster-agent }
            - { name: gate, mountPath: /var/lib/quartermaster-gate }
      containers:
        # Add your application here, and let it write files named APPLICATION_TEAM_NAME.log to the `logs` volume.
        - name: shipper
          image: fluent/fluent-bit:5.1.1
          args: [--config=/etc/shipper/fluent-bit.conf]
          resources:
            limits: { cpu: 500m, memory: 256Mi }
          securityContext: *restricted
          volumeMounts:
            - { name: config, mountPath: /etc/shipper, readOnly: true }
            - { name: gate, mountPath: /var/lib/quartermaster-gate, readOnly: true }
            - { name: logs, mountPath: /var/log/containers, readOnly: true }
            - { name: output, mountPath: /var/log/teams }
      volumes:
        - { name: config, configMap: { name: shipper } }
        - { name: credentials, secret: { secretName: shipper } }
        - { name: state, emptyDir: {} }
        - { name: gate, emptyDir: {} }
        - { name: logs, emptyDir: {} }
        - { name: output, emptyDir: {} }
