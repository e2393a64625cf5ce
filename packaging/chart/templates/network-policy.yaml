{{- if (.Values.networkPolicy).enabled }}
{{- $extra := (.Values.settings).extra_listen | default list | join "," }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quartermaster.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "quartermaster.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # A rescue Job must be able to tell whether other nodes are still running.
    - from:
        - podSelector:
            matchLabels: {{- include "quartermaster.selector" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "quartermaster.selectorOf" (list . "job") | nindent 14 }}
      ports:
        - { port: 8089, protocol: TCP }
        - { port: {{ include "quartermaster.peerPort" . }}, protocol: TCP }
    - ports:
        - { port: 8089, protocol: TCP }
        {{- range splitList "," $extra | compact }}
        - { port: {{ regexFind "[0-9]+$" . }}, protocol: TCP }
        {{- end }}
      {{- with .Values.networkPolicy.apiFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - from:
        - podSelector:
            matchLabels: {{- include "quartermaster.selectorOf" (list . "rollout") | nindent 14 }}
        {{- with .Values.networkPolicy.metricsFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - { port: 8091, protocol: TCP }
{{- end }}
