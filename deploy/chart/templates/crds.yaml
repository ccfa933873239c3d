{{- include "bao-backup.defaults" . -}}
{{- /* As they are in the folder: read as values, their large numbers would become fractions. */ -}}
{{- if .Values.crds.install }}
{{- $metadata := "\nmetadata:" }}
{{- if .Values.commonLabels }}
{{- $metadata = print $metadata "\n  labels:" (include "bao-backup.labels" . | nindent 4) }}
{{- end }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
---
{{ $.Files.Get $path | trim | replace "\nmetadata:" $metadata }}
{{- end }}
{{- end }}
