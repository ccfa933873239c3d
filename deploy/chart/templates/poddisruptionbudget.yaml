{{- include "bao-backup.defaults" . -}}
{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "bao-backup.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bao-backup.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "bao-backup.selector" . | nindent 6 }}
{{- end }}
