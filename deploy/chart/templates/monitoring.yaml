{{- include "bao-backup.defaults" . -}}
{{- if .Values.metrics.alerts }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "bao-backup.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bao-backup.metricsLabels" . | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if .Values.metrics.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "bao-backup.name" . }}-dashboard
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bao-backup.labels" . | nindent 4 }}
    # Grafana's sidecar takes ConfigMaps with this label.
    grafana_dashboard: "1"
data:
  bao-backup.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
