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
# The first connector of a cluster gets a KafkaConnect.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkaconnects]
  verbs: [create]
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
{{- if .Capabilities.APIVersions.Has "route.openshift.io/v1" }}
- apiGroups: [route.openshift.io]
  resources: [routes]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [route.openshift.io]
  resources: [routes/custom-host]
  verbs: [create, update]
{{- end }}
- apiGroups: [""]
  resources: [events]
  verbs: [create]
{{- end }}

{{- if .Values.rbac.create }}
{{- $name := include "ottla.clusterWide" . }}
{{- range include "ottla.roleScopes" . | fromJsonArray }}
{{ include "ottla.grant" (dict "root" $ "name" $name "namespace" . "rules" (include "ottla.rules" $)) }}
{{- end }}

{{- $lease := dict "apiGroups" (list "coordination.k8s.io") "resources" (list "leases") }}
{{- $create := merge (dict "verbs" (list "create")) $lease }}
{{- $renew := merge (dict "verbs" (list "get" "update") "resourceNames" (list (include "ottla.operator" .))) $lease }}
{{- /* When its own namespace is deleted, the operator removes its finalizers there before it exits. */}}
{{- $own := dict "apiGroups" (list "") "resources" (list "namespaces") "verbs" (list "get") }}
{{ include "ottla.grant" (dict "root" . "name" (print $name ".own") "namespace" .Release.Namespace "rules" (list $create $renew $own | toYaml)) }}

{{- if .Values.rbac.readNodes }}
{{ include "ottla.grant" (dict "root" . "name" (print $name ".nodes") "rules" `- {apiGroups: [""], resources: [nodes], verbs: [get]}`) }}
{{- end }}
{{- end }}
