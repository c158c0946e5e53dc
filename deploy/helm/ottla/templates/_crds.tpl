{{/*
The names of the definitions that this release manages, as a JSON list. It leaves out those that exist and belong to
somebody else, and all of Strimzi's kinds if Strimzi's own definitions are in the cluster.
*/}}
{{- define "ottla.managedCrds" -}}
{{- $names := list }}
{{- $hasStrimzi := or (.Capabilities.APIVersions.Has "core.strimzi.io/v1") (.Capabilities.APIVersions.Has "core.strimzi.io/v1beta2") }}
{{- range $group, $api := ternary (.Files.Get "files/kinds.yaml" | fromYaml) dict .Values.crds.install }}
  {{- range $api.kinds }}
    {{- $name := printf "%s.%s" .plural $group }}
    {{- $found := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $name }}
    {{- $isOurs := and
      (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $found) $.Release.Name)
      (eq (dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" $found) $.Release.Namespace)
      (not (dig "metadata" "labels" "strimzi.io/crd-install" "" $found)) }}
    {{- $isFree := and (not $found) (not (and $hasStrimzi (eq $group "kafka.strimzi.io"))) }}
    {{- if or $isOurs $isFree }}
      {{- $names = append $names $name }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/*
Helm deletes what an upgrade no longer renders, unless the live object says to keep it, and deleting a definition
deletes all its resources. `kubectl replace` of a definition removes that annotation, so the upgrade has to stop.
*/}}
{{- define "ottla.checkReleasedCrds" -}}
{{- $managed := include "ottla.managedCrds" . | fromJsonArray }}
{{- $account := lookup "v1" "ServiceAccount" .Release.Namespace (include "ottla.operator" .) }}
{{- range dig "metadata" "annotations" "ottla.io/managed-crds" "[]" $account | fromJsonArray }}
  {{- if not (has . $managed) }}
    {{- $found := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" . }}
    {{- if and $found (ne (dig "metadata" "annotations" "helm.sh/resource-policy" "" $found) "keep") }}
      {{- fail (printf "the CRD %s was replaced, and this upgrade would delete it; first run: kubectl annotate crd %s helm.sh/resource-policy=keep" . .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "ottla.crdSchema" -}}
type: object
description: {{ .description | quote }}
{{- if .required }}
required: [spec]
{{- end }}
properties:
  spec:
    type: object
    x-kubernetes-preserve-unknown-fields: true
    {{- with .required }}
    required: {{ toJson . }}
    {{- end }}
    properties: {{ toJson .spec }}
  status:
    type: object
    x-kubernetes-preserve-unknown-fields: true
{{- end }}
