{{/* The name of what belongs to this release. */}}
{{- define "bao-backup.name" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride -}}
{{- else if contains .Chart.Name .Release.Name -}}
{{- .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" (.Release.Name | trunc 52 | trimSuffix "-") .Chart.Name -}}
{{- end -}}
{{- end -}}

{{/* What tells the pods of this release's managers from all others; it never changes. */}}
{{- define "bao-backup.selector" -}}
app.kubernetes.io/name: bao-backup
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: manager
{{- end -}}

{{/* The chart's own labels win over those of a person. */}}
{{- define "bao-backup.labels" -}}
{{- merge (include "bao-backup.ownLabels" . | fromYaml) .Values.commonLabels | toYaml -}}
{{- end -}}

{{- define "bao-backup.ownLabels" -}}
{{ include "bao-backup.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | quote }}
{{- end -}}

{{/* Labels of what a Prometheus chooses by its labels: those in `metrics.labels` win. */}}
{{- define "bao-backup.metricsLabels" -}}
{{- merge (deepCopy .Values.metrics.labels) (include "bao-backup.labels" . | fromYaml) | toYaml -}}
{{- end -}}

{{- define "bao-backup.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "bao-backup.name" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{/* The managers' image; a digest wins over a tag. */}}
{{- define "bao-backup.image" -}}
{{- $repository := required "image.repository: name the registry and repository that you pushed the image to (deploy/Containerfile)" .Values.image.repository -}}
{{- if .Values.image.digest -}}
{{- printf "%s@%s" $repository .Values.image.digest -}}
{{- else -}}
{{- printf "%s:%s" $repository (default .Chart.AppVersion .Values.image.tag) -}}
{{- end -}}
{{- end -}}

{{/* What the manager may do with each namespace that it looks after. No verb on Secrets, ever. */}}
{{- define "bao-backup.rules" -}}
- apiGroups: [openbao.org, kubebao.org]
  resources: [openbaoclusters]
  verbs: [get, list, watch, patch]
- apiGroups: [openbao.org, kubebao.org]
  resources: [openbaoclusters/status]
  verbs: [patch]
- apiGroups: [openbao.org, kubebao.org]
  resources: [openbaorestores]
  verbs: [get, list, watch]
- apiGroups: [openbao.org, kubebao.org]
  resources: [openbaorestores/status]
  verbs: [patch]
# Its memory of a cluster, where the CRD is another operator's.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, create, patch]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, watch, create, patch, delete]
# Why a run ended, or did not start.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list]
- apiGroups: [""]
  resources: [events]
  verbs: [create, list]
# Those of the runs.
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, create, patch]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, create, patch]
{{- end -}}

{{/* The managed namespaces as a JSON list; empty: all of them. */}}
{{- define "bao-backup.namespaces" -}}
{{- if and .Values.allNamespaces .Values.namespaces -}}
{{- fail "namespaces: expected none with allNamespaces: true" -}}
{{- end -}}
{{- if .Values.allNamespaces -}}
[]
{{- else if and .Release.IsUpgrade (not .Values.namespaces) (kindIs "invalid" .Values.allNamespaces) -}}
{{- include "bao-backup.installedNamespaces" . -}}
{{- else -}}
{{- default (list .Release.Namespace) .Values.namespaces | toJson -}}
{{- end -}}
{{- end -}}

{{/* Patterns as regular expressions, in a list of CEL. */}}
{{- define "bao-backup.patterns" -}}
{{- $found := list -}}
{{- range . -}}
{{- $found = append $found (printf "^%s$" (. | replace "." "[.]" | replace "*" ".*")) -}}
{{- end -}}
{{- toJson $found -}}
{{- end -}}

{{/* Whether the mount `each` hides no program of the image; only a path without "//", "." and ".." can be judged. */}}
{{- define "bao-backup.mountHidesNoProgram" -}}
each.mountPath.matches('^(/([^/.]|[.][^/.]|[.][.][^/])[^/]*)+/?$') && (each.mountPath.matches('^/etc/(bao|ssl/certs)(/|$)') ||
      !each.mountPath.matches('^/(opt/?$|(bin|dev|etc|lib|lib64|opt/bao-backup|proc|sbin|sys|usr)(/|$))'))
{{- end -}}

{{/* What the installation allows, as variables of an admission policy. */}}
{{- define "bao-backup.allowed" -}}
{{- $allowed := .Values.allowed -}}
{{- $image := default (include "bao-backup.image" .) .Values.run.image -}}
{{- $audience := default "openbao-internal" .Values.audience -}}
- {name: images, expression: {{ include "bao-backup.patterns" (append $allowed.images $image) | squote }}}
- {name: serviceAccounts, expression: {{ include "bao-backup.patterns" $allowed.serviceAccounts | squote }}}
- {name: volumeKinds, expression: {{ include "bao-backup.patterns" $allowed.volumes | squote }}}
- {name: variables, expression: {{ include "bao-backup.patterns" $allowed.variables | squote }}}
- {name: priorityClasses, expression: {{ include "bao-backup.patterns" $allowed.priorityClasses | squote }}}
- {name: tokenAudiences, expression: {{ include "bao-backup.patterns" (append $allowed.audiences $audience) | squote }}}
- {name: endpoints, expression: {{ include "bao-backup.patterns" $allowed.endpoints | squote }}}
- {name: refusedSecrets, expression: {{ include "bao-backup.patterns" (concat (list "*-root-token" "*-unseal-key" "*-tls-*") $allowed.refusedSecrets) | squote }}}
{{- end -}}

{{/*
The images that a manager of another revision may give its runs, as regular expressions in a list of CEL. A rollback
applies a policy that was rendered before the later image was known, so each tag and digest of the repository counts,
unless `admission.exactImages` is set.
*/}}
{{- define "bao-backup.otherRevisions" -}}
{{- $image := default (include "bao-backup.image" .) .Values.run.image -}}
{{- $repository := regexReplaceAll "(:[^/@]+)?(@[^/]+)?$" $image "" -}}
{{- $earlier := include "bao-backup.patterns" (include "bao-backup.earlierImages" . | fromJsonArray) | fromJsonArray -}}
{{- if .Values.admission.exactImages -}}
{{- /* CEL cannot type an empty list, so the image itself is repeated. */ -}}
{{- concat (include "bao-backup.patterns" (list $image) | fromJsonArray) $earlier | toJson -}}
{{- else -}}
{{- prepend $earlier (printf "^%s[:@][^/]+$" (replace "." "[.]" $repository)) | toJson -}}
{{- end -}}
{{- end -}}
