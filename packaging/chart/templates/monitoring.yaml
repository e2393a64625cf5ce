{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quartermaster.withLabels" (list (include "quartermaster.labels" .) .Values.serviceMonitor.labels) | nindent 4 }}
spec:
  # The alert rules and dashboards expect the job name `quartermaster`.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "quartermaster.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval | default "15s" }}
      {{- if or .Values.serviceMonitor.cluster .Values.serviceMonitor.relabelings }}
      relabelings:
        {{- with .Values.serviceMonitor.cluster }}
        - { action: replace, targetLabel: cluster, replacement: {{ replace "$" "$$" . | quote }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
        {{- end }}
        {{- with .Values.serviceMonitor.relabelings }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      {{- with .Values.serviceMonitor.metricRelabelings }}
      metricRelabelings: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quartermaster.withLabels" (list (include "quartermaster.labels" .) .Values.prometheusRule.labels) | nindent 4 }}
spec: {{- .Files.Get "alerts.rules.yml" | nindent 2 }}
{{- end }}
