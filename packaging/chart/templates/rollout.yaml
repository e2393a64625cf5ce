{{- if eq (include "quartermaster.rolloutMode" .) "managed" }}
{{- $name := printf "%s-rollout" .Release.Name }}
{{- $selector := include "quartermaster.selectorOf" (list . "rollout") }}
{{- $pods := list }}
{{- /* An empty list of names would allow access to all pods. */}}
{{- range until (max 1 (int .Values.replicas) | int) }}
{{- $pods = append $pods (printf "%s-%d" $.Release.Name .) }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- $selector | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- $selector | nindent 4 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote .Release.Name }}], verbs: [get] }
  - { apiGroups: [apps], resources: [statefulsets/status], resourceNames: [{{ quote .Release.Name }}], verbs: [patch] }
  - { apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, delete] }
  - { apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- $selector | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }} }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- $selector | nindent 4 }}
spec:
  replicas: 1
  revisionHistoryLimit: 1
  progressDeadlineSeconds: 3600
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quartermaster.withLabels" (list $selector .Values.podLabels) | nindent 8 }}
    spec:
      {{- include "quartermaster.commonPodSpec" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      # The pod only becomes ready when the rollout has finished, so that `helm --wait` and GitOps tools wait for it.
      initContainers:
        - name: rollout
          args: [cluster, rollout, {{ quote .Release.Name }}, --until={{ include "quartermaster.nodePodChecksum" . }}]
          {{- include "quartermaster.rolloutContainer" . | nindent 10 }}
      # Handles changes that bypass the chart, such as `kubectl rollout restart`.
      containers:
        - name: watch
          args: [cluster, rollout, {{ quote .Release.Name }}]
          {{- include "quartermaster.rolloutContainer" . | nindent 10 }}
{{- end }}

{{- define "quartermaster.rolloutContainer" -}}
image: {{ include "quartermaster.rolloutImage" . | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
resources: {{ (.Values.rollout).resources | default (dict "requests" (dict "cpu" "10m" "memory" "32Mi")) | toJson }}
securityContext: {{- include "quartermaster.containerSecurity" . | nindent 2 }}
{{- end }}
