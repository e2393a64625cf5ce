# The Service for clients, which only routes to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quartermaster.withLabels" (list (include "quartermaster.labels" .) .Values.service.labels) | nindent 4 }}
  annotations: {{- toYaml .Values.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  {{- range $name := list "externalTrafficPolicy" "loadBalancerClass" "loadBalancerSourceRanges" }}
  {{- with index $.Values.service $name }}
  {{ $name }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- with include "quartermaster.ipFamilies" . }}{{ trim . | nindent 2 }}{{ end }}
  selector: {{- include "quartermaster.selector" . | nindent 4 }}
  ports:
    - name: api
      port: {{ .Values.service.port }}
      targetPort: api
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
# Gives each pod a DNS name even before it is ready, because nodes must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "quartermaster.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  {{- with include "quartermaster.ipFamilies" . }}{{ trim . | nindent 2 }}{{ end }}
  selector: {{- include "quartermaster.selector" . | nindent 4 }}
  ports:
    - { name: api, port: 8089 }
    - { name: peers, port: 8090 }
    - { name: metrics, port: 8091 }
