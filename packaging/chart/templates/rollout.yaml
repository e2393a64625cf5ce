{{- if include "quartermaster.hasRollout" . }}
{{- $name := printf "%s-rollout" .Release.Name }}
{{- $selector := include "quartermaster.selectorOf" (list . "rollout") }}
{{- /* A ResourceQuota may require limits. As defaults in values.yaml, they could be lower than a user's requests. */}}
{{- $defaults := dict "requests" (dict "cpu" "10m" "memory" "32Mi") }}
{{- $resources := (.Values.rollout).resources | default $defaults }}
{{- if deepEqual $resources $defaults }}
{{- $resources = set $defaults "limits" (dict "cpu" "100m" "memory" "128Mi") }}
{{- end }}
{{- $pods := list }}
{{- /* An empty list of names would allow access to all pods. */}}
{{- range until (max 1 (int .Values.replicas) | int) }}
{{- $pods = append $pods (printf "%s-%d" $.Release.Name .) }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- $selector | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- $selector | nindent 4 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote .Release.Name }}], verbs: [get] }
  - { apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, delete] }
  - { apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- $selector | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }} }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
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
      {{- with (.Values.rollout).podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "quartermaster.presentationPodSpec" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      containers:
        - name: rollout
          image: {{ (.Values.rollout).image | default .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args:
            - cluster
            - rollout
            - {{ quote .Release.Name }}
            - --checksum={{ include "quartermaster.checksum" . }}
            - --probe-port=8091
          ports:
            - { name: probe, containerPort: 8091 }
          # The pod is only ready while all nodes are up to date and ready, so `helm --wait` and GitOps tools wait for that.
          readinessProbe: { httpGet: { path: /readyz, port: probe }, periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 1 }
          resources: {{ toJson $resources }}
          securityContext: {{- include "quartermaster.containerSecurity" . | nindent 12 }}
{{- end }}
