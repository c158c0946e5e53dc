{{- define "ottla.rules" -}}
{{- range $group, $api := .Files.Get "files/kinds.yaml" | fromYaml }}
- apiGroups: [{{ $group }}]
  resources:
    {{- range $api.kinds }}
    - {{ .plural }}
    {{- end }}
  verbs: [get, list, watch, patch]
- apiGroups: [{{ $group }}]
  resources:
    {{- range $api.kinds }}
    - {{ .plural }}/status
    {{- end }}
  verbs: [patch]
{{- end }}
# A binding's credentials are those of a KafkaUser.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkausers]
  verbs: [create, delete]
{{- $owned := dict
  "" (list "configmaps" "persistentvolumeclaims" "pods" "secrets" "serviceaccounts" "services")
  "apps" (list "deployments" "statefulsets")
  "batch" (list "cronjobs" "jobs")
  "networking.k8s.io" (list "ingresses" "networkpolicies")
  "policy" (list "poddisruptionbudgets") }}
{{- range $group, $resources := $owned }}
- apiGroups: [{{ quote $group }}]
  resources: {{ toJson $resources }}
  verbs: [get, list, watch, create, patch, delete]
{{- end }}
- apiGroups: [""]
  resources: [events]
  verbs: [create]
{{- end }}

{{/* A role and its binding to the operator. Without a namespace, they are cluster-wide. */}}
{{- define "ottla.grant" -}}
{{- $kind := ternary "ClusterRole" "Role" (empty .namespace) }}
{{- $metadata := dict "name" .name "labels" (include "ottla.labels" .root | fromYaml) }}
{{- with .namespace }}{{ $_ := set $metadata "namespace" . }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{ toJson $metadata }}
rules:
{{ trim .rules }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ quote .name }}}
subjects:
  - kind: ServiceAccount
    name: {{ include "ottla.operator" .root | quote }}
    namespace: {{ quote .root.Release.Namespace }}
{{- end }}

{{- if .Values.rbac.create }}
{{- $name := include "ottla.clusterWide" . }}
{{- range ternary (list "") (include "ottla.namespaces" . | fromJsonArray) .Values.watchAnyNamespace }}
{{ include "ottla.grant" (dict "root" $ "name" $name "namespace" . "rules" (include "ottla.rules" $)) }}
{{- end }}

{{- $lease := dict "apiGroups" (list "coordination.k8s.io") "resources" (list "leases") }}
{{- $create := merge (dict "verbs" (list "create")) $lease }}
{{- $renew := merge (dict "verbs" (list "get" "update") "resourceNames" (list (include "ottla.operator" .))) $lease }}
{{ include "ottla.grant" (dict "root" . "name" (print $name ".lease") "namespace" .Release.Namespace "rules" (list $create $renew | toYaml)) }}

{{- if .Values.rbac.readNodes }}
{{ include "ottla.grant" (dict "root" . "name" (print $name ".nodes") "rules" `- {apiGroups: [""], resources: [nodes], verbs: [get]}`) }}
{{- end }}
{{- end }}
