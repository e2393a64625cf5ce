{{- define "quartermaster.selector" -}}
app.kubernetes.io/name: quartermaster
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quartermaster.labels" -}}
{{ include "quartermaster.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "quartermaster.nodesSecret" -}}
{{ .Values.nodesSecret | default (printf "%s-nodes" .Release.Name) }}
{{- end }}
