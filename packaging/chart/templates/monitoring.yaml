{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml (merge (include "quartermaster.labels" . | fromYaml) .Values.serviceMonitor.labels) | nindent 4 }}
spec:
  # The alert rules and dashboards expect the job name `quartermaster`.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "quartermaster.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - { port: metrics, interval: 15s }
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml (merge (include "quartermaster.labels" . | fromYaml) .Values.prometheusRule.labels) | nindent 4 }}
spec: {{- .Files.Get "alerts.rules.yml" | nindent 2 }}
{{- end }}
