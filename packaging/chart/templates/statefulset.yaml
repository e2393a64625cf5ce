{{- include "quartermaster.warnings" . | replace "\n" "\n# " }}
{{- /* The fields of the spec that Helm 4 has set with server-side apply. */}}
{{- $applied := dict }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- range ($live.metadata).managedFields }}
{{- $fields := dig "fieldsV1" "f:spec" dict . }}
{{- if and (eq .operation "Apply") (hasKey $fields "f:serviceName") }}{{ $applied = $fields }}{{ end }}
{{- end }}

{{- /*
Kubernetes would replace a pod even while another one is down, so OnDelete leaves that to the rollout pod. The API server
only accepts it without `rollingUpdate`, which it has added to the StatefulSet of the 0.3 chart. A patch removes that
with a null, whereas server-side apply only removes what it has set before.
*/}}
{{- $strategy := dict "type" "OnDelete" }}
{{- if eq (include "quartermaster.rolloutMode" .) "native" }}
{{- $strategy = dict "type" "RollingUpdate" "rollingUpdate" (dict "partition" 0) }}
{{- else if or (not $applied) (hasPrefix "v3." .Capabilities.HelmVersion.Version) }}
{{- $_ := set $strategy "rollingUpdate" nil }}
{{- else if and $live.spec.updateStrategy.rollingUpdate (not (hasKey $applied "f:updateStrategy")) }}
# This copy takes ownership of the partition, so that the next one can remove it. Neither replaces a pod.
{{ include "quartermaster.statefulSet" . }}
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 1000 } }
---
{{- end }}
{{ include "quartermaster.statefulSet" . }}
  updateStrategy: {{- toYaml $strategy | nindent 4 }}

{{- define "quartermaster.statefulSet" -}}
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
{{- end }}
