{{/*
Gives missing values their defaults; every template begins with it. `helm upgrade --reuse-values` replaces
values.yaml by the values of the earlier release, so files/defaults.yaml has a copy.
null keeps its own meaning in `replicas`, `resources` and the lists of `allowed`: none.
*/}}
{{- define "bao-backup.defaults" -}}
{{- $values := .Values -}}
{{- range $name, $default := omit (.Files.Get "files/defaults.yaml" | fromYaml) "replicas" "resources" -}}
{{- if kindIs "invalid" (index $values $name) -}}
{{- $_ := set $values $name $default -}}
{{- else if kindIs "map" $default -}}
{{- $given := index $values $name -}}
{{- range $field, $inner := $default -}}
{{- if kindIs "invalid" (index $given $field) -}}
{{- $_ := set $given $field (ternary list $inner (and (eq $name "allowed") (kindIs "slice" $inner))) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
The namespaces of the installed managers, as a JSON list; empty: all of them. Without an API server, as in
`helm template`, it is the release's own.
*/}}
{{- define "bao-backup.installedNamespaces" -}}
{{- $deployments := lookup "apps/v1" "Deployment" .Release.Namespace "" -}}
{{- $selector := include "bao-backup.selector" . | fromYaml -}}
{{- $found := list -}}
{{- range $deployments.items -}}
{{- if deepEqual .spec.selector.matchLabels $selector -}}
{{- $found = append $found (first .spec.template.spec.containers) -}}
{{- end -}}
{{- end -}}
{{- if not $deployments -}}
{{- list .Release.Namespace | toJson -}}
{{- else if ne (len $found) 1 -}}
{{- fail "namespaces: this upgrade cannot tell from the release's Deployment which namespaces are backed up; set `namespaces`, or `allNamespaces` to true (all) or false (the release's own)" -}}
{{- else -}}
{{- $namespaces := list -}}
{{- range (first $found).args -}}
{{- if and (hasPrefix "--namespace=" .) (not (has . $.Values.extraArgs)) -}}
{{- $namespaces = append $namespaces (trimPrefix "--namespace=" .) -}}
{{- end -}}
{{- end -}}
{{- toJson $namespaces -}}
{{- end -}}
{{- end -}}

{{/*
The images of runs that the managers before this upgrade use, as a JSON list, newest first. While a rollout is
unfinished, those before it still count. Empty without an API server.
*/}}
{{- define "bao-backup.earlierImages" -}}
{{- $found := list -}}
{{- if and .Release.IsUpgrade .Values.admission.enabled -}}
{{- $image := default (include "bao-backup.image" .) .Values.run.image -}}
{{- $selector := include "bao-backup.selector" . | fromYaml -}}
{{- range (lookup "apps/v1" "Deployment" .Release.Namespace "").items -}}
{{- if deepEqual .spec.selector.matchLabels $selector -}}
{{- $container := first .spec.template.spec.containers -}}
{{- $installed := "" -}}
{{- range $container.args -}}
{{- if hasPrefix "--image=" . -}}{{- $installed = trimPrefix "--image=" . -}}{{- end -}}
{{- end -}}
{{- $found = append $found $installed -}}
{{- $updated := int (dig "status" "updatedReplicas" 0 .) -}}
{{- $current := eq (int (dig "status" "observedGeneration" 0 .)) (int .metadata.generation) -}}
{{- $rolledOut := and $current (gt $updated 0) (eq $updated (int (dig "status" "replicas" 0 .))) -}}
{{- if or (eq $installed $image) (not $rolledOut) -}}
{{- $found = concat $found (dig "metadata" "annotations" "openbao.org/earlier-images" "" . | splitList " ") -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $found = without $found $image "" | uniq -}}
{{- end -}}
{{- toJson $found -}}
{{- end -}}

{{/* The version with which an image's tag begins, such as 1.2.3 for "repository:v1.2.3-slim"; empty if it has none. */}}
{{- define "bao-backup.versionInTag" -}}
{{- . | splitList "/" | last | regexFind ":v?[0-9]+[.][0-9]+[.][0-9]+" | trimAll ":v" -}}
{{- end -}}

{{/*
Fails if `run.image` is of an earlier release than the manager, because it would refuse the settings of every run. A
digest has no version, so it counts as left behind if an upgrade changes the chart's version and the manager's image,
but not `run.image`.
*/}}
{{- define "bao-backup.checkRunImage" -}}
{{- $image := include "bao-backup.image" . -}}
{{- $runImage := .Values.run.image -}}
{{- $version := include "bao-backup.versionInTag" $image -}}
{{- $runVersion := include "bao-backup.versionInTag" $runImage -}}
{{- $older := and $runVersion (semverCompare (printf "<%s, <%s" .Chart.AppVersion (default .Chart.AppVersion $version)) $runVersion) -}}
{{- $leftBehind := and $version $older -}}
{{- if or $older (and (not $runVersion) (contains "@" $runImage)) -}}
{{- $selector := include "bao-backup.selector" . | fromYaml -}}
{{- range (lookup "apps/v1" "Deployment" .Release.Namespace "").items -}}
{{- if deepEqual .spec.selector.matchLabels $selector -}}
{{- $container := first .spec.template.spec.containers -}}
{{- $newChart := ne (dig "metadata" "labels" "app.kubernetes.io/version" "" .) $.Chart.AppVersion -}}
{{- $sameRuns := has (print "--image=" $runImage) $container.args -}}
{{- $leftBehind = or $leftBehind (and $newChart (ne $container.image $image) $sameRuns) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if $leftBehind -}}
{{- fail (printf "run.image: %s was not upgraded with the manager, so backups and restores would fail; name the image of the manager's release, with its version as the tag before any digest, or use the manager's own image with --set run.image=" $runImage) -}}
{{- end -}}
{{- end -}}
