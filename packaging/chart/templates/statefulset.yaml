{{- include "quartermaster.warnings" . | replace "\n" "\n# " }}
{{- /* True if Helm 4 has set the spec with server-side apply. */}}
{{- $isApplied := false }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- range ($live.metadata).managedFields }}
{{- if and (eq .operation "Apply") (hasKey (dig "fieldsV1" "f:spec" dict .) "f:serviceName") }}{{ $isApplied = true }}{{ end }}
{{- end }}

{{- /*
Kubernetes would replace a pod even while another one is down, so OnDelete leaves that to the rollout pod. The API server
only accepts it without `rollingUpdate`, which is there if the rollout pod was disabled before. A patch removes that with
a null, whereas server-side apply removes a field that it no longer sets.
*/}}
{{- $strategy := dict "type" "OnDelete" }}
{{- if not (include "quartermaster.hasRollout" .) }}
{{- $strategy = dict "type" "RollingUpdate" "rollingUpdate" (dict "partition" 0) }}
{{- else if or (not $isApplied) (hasPrefix "v3." .Capabilities.HelmVersion.Version) }}
{{- $_ := set $strategy "rollingUpdate" nil }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quartermaster.labels" . | nindent 4 }}
  annotations:
    checksum/template: {{ include "quartermaster.checksum" . | quote }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ .Values.replicas }}
  # A pod cannot become ready until the others are running.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "quartermaster.selector" . | nindent 6 }}
  template: {{- include "quartermaster.nodePod" . | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec: {{- include "quartermaster.claimSpec" . | nindent 8 }}
  updateStrategy: {{- toYaml $strategy | nindent 4 }}
