{{- $run := (.Values.job).run }}
{{- if $run }}
{{- $number := int (.Values.job.pod | default 0) }}
{{- $pod := printf "%s-%d" .Release.Name $number }}
{{- $host := printf "%s.%s-peers.%s.svc" $pod .Release.Name .Release.Namespace }}
{{- $service := printf "%s.%s.svc" .Release.Name .Release.Namespace }}
{{- $selector := include "quartermaster.selectorOf" (list . "job") }}
{{- $usesClaim := ne $run "client" }}
{{- $usesKey := has $run (list "restore" "rescue" "reset-admin" "cert") }}
{{- $isRunning := lt $number (int .Values.replicas) }}
{{- if and $isRunning (has $run (list "restore" "rescue" "verify")) }}
{{- fail (printf "job.run=%s requires %s to be stopped: set replicas to 0 first" $run $pod) }}
{{- end }}
{{- if not (or $usesClaim .Values.job.args) }}
{{- fail "job.run=client requires a command in job.args" }}
{{- end }}
{{- if eq $run "restore" }}
# The StatefulSet uses this claim when it creates the pod.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $pod }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "quartermaster.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "quartermaster.claimSpec" . | nindent 2 }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ printf "%s-%s" .Release.Name $run | trunc 63 }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- $selector | nindent 4 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{- include "quartermaster.withLabels" (list $selector .Values.podLabels) | nindent 8 }}
      {{- with .Values.job.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "quartermaster.presentationPodSpec" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      restartPolicy: Never
      {{- if and $usesClaim $isRunning }}
      # A claim can only be mounted on one machine at a time.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { statefulset.kubernetes.io/pod-name: {{ $pod }} }
      {{- end }}
      containers:
        - name: {{ $run }}
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args:
            {{- if eq $run "verify" }}
            - journal
            - verify
            {{- else if $usesKey }}
            - cluster
            - {{ $run }}
            - --operator-dir=/operator
            {{- end }}
            {{- if $usesClaim }}
            - --data-dir=/data/node
            {{- end }}
            {{- if eq $run "restore" }}
            - {{ .Values.job.file | default "/dev/stdin" | quote }}
            - --node-name={{ $pod }}
            - --peer={{ $host }}:{{ include "quartermaster.peerPort" . }}
            - --api=https://{{ $host }}:8089
            - --host={{ $host }},{{ $service }}
            {{- else if eq $run "reset-admin" }}
            - --new-password-file=/operator/admin.password
            {{- end }}
            {{- range .Values.job.args }}
            - {{ kindIs "float64" . | ternary (toJson .) . | quote }}
            {{- end }}
          {{- if and (eq $run "restore") (not .Values.job.file) }}
          stdin: true
          stdinOnce: true
          {{- end }}
          {{- if not $usesClaim }}
          env:
            # Not the Service, because it has no endpoints while the cluster has no majority.
            - { name: QUARTERMASTER_ADDR, value: "https://{{ $host }}:8089" }
            - { name: QUARTERMASTER_CA, value: /client/ca.pem }
            - { name: QUARTERMASTER_TOKEN_FILE, value: /client/token }
            {{- with .Values.tlsServerName }}
            - { name: QUARTERMASTER_TLS_SERVER_NAME, value: {{ quote . }} }
            {{- end }}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "quartermaster.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - { name: job-tmp, mountPath: /tmp }
            {{- if $usesClaim }}
            - { name: data, mountPath: /data }
            {{- else }}
            - { name: job-client, mountPath: /client, readOnly: true }
            {{- end }}
            {{- if $usesKey }}
            # The commands write to the operator directory, so the Secret's files are mounted into an empty one.
            - { name: job-operator, mountPath: /operator }
            {{- range list "ca.pem" "ca-key.pem" (eq $run "reset-admin" | ternary "admin.password" "") | compact }}
            - { name: job-secret, mountPath: /operator/{{ . }}, subPath: {{ . }}, readOnly: true }
            {{- end }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - { name: job-tmp, emptyDir: {} }
        {{- if $usesClaim }}
        - { name: data, persistentVolumeClaim: { claimName: data-{{ $pod }} } }
        {{- else }}
        - { name: job-client, secret: { secretName: {{ .Release.Name }}-client, defaultMode: 0440 } }
        {{- end }}
        {{- if $usesKey }}
        - { name: job-operator, emptyDir: { medium: Memory } }
        - { name: job-secret, secret: { secretName: {{ .Release.Name }}-operator, defaultMode: 0440 } }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
