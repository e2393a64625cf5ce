{{/* The pod template of the nodes. */}}
{{- define "quartermaster.nodePod" -}}
{{- $config := include "quartermaster.configFile" . }}
{{- $selector := dict "matchLabels" (include "quartermaster.selector" . | fromYaml) }}
{{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
{{- /* Unlike a ConfigMap, an annotation is part of the pod's revision, so a bad file never reaches the old pods. */}}
{{- with $config }}{{ $_ := set $annotations "quartermaster/config" . }}{{ end -}}
metadata:
  labels: {{- include "quartermaster.withLabels" (list (include "quartermaster.labels" .) .Values.podLabels) | nindent 4 }}
  annotations: {{- toYaml $annotations | nindent 4 }}
spec:
  {{- include "quartermaster.presentationPodSpec" . | nindent 2 }}
  {{- with .Values.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  {{- /* Only an OpenID Connect provider whose keys are read from the API server needs the token. */}}
  automountServiceAccountToken: {{ contains "/run/secrets/kubernetes.io/serviceaccount/" $config }}
  terminationGracePeriodSeconds: 60
  affinity: {{- include "quartermaster.affinity" . | nindent 4 }}
  topologySpreadConstraints:
    {{- $zones := dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway" }}
    {{- range .Values.topologySpreadConstraints | default (list $zones) }}
    - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $selector) | toJson }}
    {{- end }}
  containers:
    - name: quartermaster
      image: {{ .Values.image | quote }}
      imagePullPolicy: {{ .Values.imagePullPolicy }}
      args:
        - serve
        # A subdirectory, because the root of the volume contains lost+found and is owned by root.
        - --data-dir=/data/node
        - --prepared=/prepared/$(POD_NAME).node
        {{- if $config }}
        - --config=/chart-config/quartermaster.toml
        {{- end }}
        {{- if .Values.tlsSecret }}
        - --tls-cert=/tls/tls.crt
        - --tls-key=/tls/tls.key
        {{- end }}
      env:
        - name: POD_NAME
          valueFrom: { fieldRef: { fieldPath: metadata.name } }
        - name: QUARTERMASTER_MACHINE
          valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
        {{- include "quartermaster.settingsEnv" . | trim | nindent 8 }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - { name: api, containerPort: 8089 }
        - { name: peers, containerPort: 8090 }
        - { name: metrics, containerPort: 8091 }
      # Opening a large journal can be slow.
      startupProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 2, failureThreshold: 450 }
      livenessProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
      readinessProbe: { httpGet: { path: /readyz, port: metrics }, periodSeconds: 2, timeoutSeconds: 3 }
      resources: {{- toYaml .Values.resources | nindent 8 }}
      securityContext: {{- include "quartermaster.containerSecurity" . | nindent 8 }}
      volumeMounts:
        - { name: data, mountPath: /data }
        # Mounts the whole Secret, because a single mounted file would not receive updates.
        - { name: prepared, mountPath: /prepared, readOnly: true }
        {{- if $config }}
        - { name: chart-config, mountPath: /chart-config, readOnly: true }
        {{- end }}
        {{- if .Values.tlsSecret }}
        - { name: tls, mountPath: /tls, readOnly: true }
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - name: prepared
      secret: { secretName: {{ include "quartermaster.nodesSecret" . | quote }}, defaultMode: 0440 }
    {{- if $config }}
    - name: chart-config
      downwardAPI:
        items:
          - path: quartermaster.toml
            fieldRef: { fieldPath: "metadata.annotations['quartermaster/config']" }
    {{- end }}
    {{- with .Values.tlsSecret }}
    - name: tls
      secret: { secretName: {{ quote . }}, defaultMode: 0440 }
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}

{{- define "quartermaster.affinity" -}}
{{- $selector := dict "matchLabels" (include "quartermaster.selector" . | fromYaml) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if .Values.requireSeparateMachines }}
{{- $rules := $affinity.podAntiAffinity | default dict }}
{{- $terms := append ($rules.requiredDuringSchedulingIgnoredDuringExecution | default list) $term }}
{{- $_ := set $affinity "podAntiAffinity" (set $rules "requiredDuringSchedulingIgnoredDuringExecution" $terms) }}
{{- else if not $affinity }}
{{- $terms := list (dict "weight" 100 "podAffinityTerm" $term) }}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $terms) }}
{{- end }}
{{- toYaml $affinity }}
{{- end }}

{{/* A change of this checksum starts a new rollout pod, which Helm and GitOps tools then wait for. */}}
{{- define "quartermaster.checksum" -}}
{{ printf "%v %s" .Values.replicas (include "quartermaster.nodePod" .) | sha256sum | trunc 16 }}
{{- end }}
