{{- include "bao-backup.defaults" . -}}
{{- /* Receivers may also come from --notify or BAO_BACKUP_NOTIFY. */ -}}
{{- if or .Values.notify.secret (list .Values.extraArgs .Values.extraEnv | toJson | lower | contains "notify") }}
{{- $name := printf "%s-notifications" (include "bao-backup.name" .) }}
{{- $labels := include "bao-backup.labels" . }}
# The leader writes here which messages it has sent. The chart sets no data, so an upgrade keeps them.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ $name }}]
  verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ include "bao-backup.serviceAccount" . }}
  namespace: {{ .Release.Namespace }}
{{- end }}
