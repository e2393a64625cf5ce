{{- include "quartermaster.warnings" . | replace "\n" "\n# " }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quartermaster.labels" . | nindent 4 }}
  annotations:
    checksum/template: {{ include "quartermaster.nodePodChecksum" . | quote }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ .Values.replicas }}
  # A pod cannot become ready until the others are running.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      # Kubernetes would replace a pod even while another one is down. A partition above every pod leaves that to the
      # rollout pod. Server-side apply cannot change an existing StatefulSet to OnDelete.
      partition: {{ eq (include "quartermaster.rolloutMode" .) "native" | ternary 0 1000 }}
  selector:
    matchLabels: {{- include "quartermaster.selector" . | nindent 6 }}
  template: {{- include "quartermaster.nodePod" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "quartermaster.claimSpec" . | nindent 8 }}
