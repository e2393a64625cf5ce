# Runs the agent as a sidecar of a log shipper, on Kubernetes 1.29 or newer. It measures what the shipper's recipe does.
# The shipper reads the machine's logs, which needs a privileged namespace; otherwise, see kubernetes-restricted.yaml.
#
#   kubectl create configmap shipper --from-file fluent-bit/
#   kubectl create secret generic shipper --from-file ca.pem --from-file shippers.token
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: shipper
spec:
  selector:
    matchLabels: { app: shipper }
  template:
    metadata:
      labels: { app: shipper }
    spec:
      automountServiceAccountToken: false
      # A sidecar starts before the shipper and stops after it. The gate's file therefore exists from the start, and
      # the shipper's first bytes are counted.
      initContainers:
        - name: agent
          image: quartermaster:local
          restartPolicy: Always
          args:
            - agent
            - --config=/etc/shipper/agent.toml
            - --host=$(NODE_NAME)
            - --metrics-listen=0.0.0.0:8092
            - --ephemeral
          env:
            # Use metadata.name instead if several of these pods can share a node.
            - name: NODE_NAME
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
          ports:
            - { name: agent, containerPort: 8092 }
          # /readyz would never pass here, because it waits for the shipper.
          startupProbe:
            httpGet: { path: /livez, port: agent }
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /livez, port: agent }
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
          volumeMounts:
            - { name: config, mountPath: /etc/shipper, readOnly: true }
            - { name: credentials, mountPath: /etc/quartermaster, readOnly: true }
            - { name: state, mountPath: /var/lib/quartermaster-agent }
            - { name: gate, mountPath: /var/lib/quartermaster-gate }
      containers:
        - name: shipper
          image: fluent/fluent-bit:5.1.1
          args: [--config=/etc/shipper/fluent-bit.conf]
          volumeMounts:
            - { name: config, mountPath: /etc/shipper, readOnly: true }
            - { name: gate, mountPath: /var/lib/quartermaster-gate, readOnly: true }
            - { name: containers, mountPath: /var/log/containers, readOnly: true }
            - { name: pods, mountPath: /var/log/pods, readOnly: true }
            - { name: output, mountPath: /var/log/teams }
      volumes:
        - { name: config, configMap: { name: shipper } }
        - { name: credentials, secret: { secretName: shipper } }
        # The state survives restarts of either container, and ends with the pod, as the shipper's counters do.
        - { name: state, emptyDir: {} }
        - { name: gate, emptyDir: {} }
        - { name: containers, hostPath: { path: /var/log/containers } }
        - { name: pods, hostPath: { path: /var/log/pods } }
        - { name: output, hostPath: { path: /var/log/teams, type: DirectoryOrCreate } }
