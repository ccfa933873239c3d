{{- include "bao-backup.defaults" . -}}
{{- if or .Values.networkPolicy.metrics .Values.networkPolicy.manager }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "bao-backup.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bao-backup.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "bao-backup.selector" . | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.manager }}, Egress{{ end }}]
  ingress:
  - ports:
    - {protocol: TCP, port: http}
    {{- if .Values.networkPolicy.metrics }}
    # Pods of any namespace. The node's own probes are always allowed.
    from:
    - namespaceSelector: {}
    {{- end }}
  {{- if .Values.networkPolicy.manager }}
  egress:
  - ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
    {{- if .Values.openshift }}
    - {protocol: UDP, port: 5353}
    - {protocol: TCP, port: 5353}
    {{- end }}
  # The API server: its address is not known here, and behind its Service it may listen on either.
  - ports:
    - {protocol: TCP, port: 443}
    - {protocol: TCP, port: 6443}
    {{- range .Values.notify.ports }}
    - {protocol: TCP, port: {{ int . }}}
    {{- end }}
  {{- end }}
{{- end }}
