# The Service for clients, which only routes to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quartermaster.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "quartermaster.selector" . | nindent 4 }}
  ports:
    - { name: api, port: {{ .Values.service.port }}, targetPort: api }
---
# Gives each pod a DNS name even before it is ready, because nodes must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels:
    {{- include "quartermaster.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quartermaster.selector" . | nindent 4 }}
  ports:
    - { name: api, port: 8089 }
    - { name: peers, port: 8090 }
    - { name: metrics, port: 8091 }
