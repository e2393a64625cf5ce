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

{{/* `helm upgrade --reuse-values` ignores values.yaml, so every value added after 0.3 may be missing. */}}

{{/* The labels of the release's other pods, which the nodes' selector must not match. Takes the root and a role. */}}
{{- define "quartermaster.selectorOf" -}}
app.kubernetes.io/name: quartermaster-{{ index . 1 }}
app.kubernetes.io/instance: {{ (index . 0).Release.Name | quote }}
{{- end }}

{{/* Takes the chart's own labels as YAML, and additional ones, which cannot replace them. */}}
{{- define "quartermaster.withLabels" -}}
{{ merge (index . 0 | fromYaml) (index . 1 | default dict) | toYaml }}
{{- end }}

{{- define "quartermaster.peerPort" -}}
{{ (.Values.settings).peer_listen | default "8090" | regexFind "[0-9]+$" }}
{{- end }}

{{/* Not empty if the rollout pod replaces outdated pods, instead of Kubernetes. */}}
{{- define "quartermaster.hasRollout" -}}
{{- if dig "enabled" true (.Values.rollout | default dict) }}true{{ end }}
{{- end }}

{{/* The part of the pod spec that the nodes, the rollout pod and Jobs share. */}}
{{- define "quartermaster.presentationPodSpec" -}}
# Service links would add environment variables that start with QUARTERMASTER_.
enableServiceLinks: false
{{- with .Values.podSecurityContext }}
securityContext:
  {{- range $name, $value := . }}
  {{- if not (kindIs "invalid" $value) }}
  {{ $name }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
{{- end }}
{{- range $name := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "dnsConfig" }}
{{- with index $.Values $name }}
{{ $name }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quartermaster.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{- define "quartermaster.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.storage.size | quote }}
{{- end }}

{{- define "quartermaster.ipFamilies" -}}
{{- range $name := list "ipFamilyPolicy" "ipFamilies" }}
{{- with index $.Values.service $name }}
{{ $name }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* One warning per line. */}}
{{- define "quartermaster.warnings" -}}
{{- $unknown := omit .Values "global" "replicas" "image" "imagePullPolicy" "imagePullSecrets" "nodesSecret" "tlsSecret"
  "tlsServerName" "requireSeparateMachines"
  "settings" "storage" "rollout" "service" "networkPolicy" "resources" "podSecurityContext" "affinity"
  "topologySpreadConstraints" "podAnnotations" "serviceAccountName" "extraEnv" "nodeSelector" "tolerations"
  "priorityClassName" "podLabels" "dnsConfig" "extraVolumes" "extraVolumeMounts" "serviceMonitor" "prometheusRule" "job" }}
{{- range keys $unknown | sortAlpha }}
WARNING: unknown value {{ quote . }} is ignored; `helm show values` lists the chart's values.
{{- end }}
{{- end }}
