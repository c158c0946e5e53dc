{{/*
The cluster's listeners and its generated super user, if it has one, as JSON. The values come first. Without them an
existing cluster keeps its listeners, since new ones would lock its clients out.
*/}}
{{- define "ottla.access" -}}
{{- $cluster := .Values.cluster }}
{{- $existing := dict }}
{{- range list "kafka.strimzi.io/v1" "kafka.strimzi.io/v1beta2" }}
  {{- if and (not $existing) ($.Capabilities.APIVersions.Has (print . "/Kafka")) }}
    {{- $existing = lookup . "Kafka" $.Release.Namespace $cluster.name }}
  {{- end }}
{{- end }}
{{- $listeners := dig "kafka" "listeners" list $cluster.spec | default $cluster.listeners | default (dig "spec" "kafka" "listeners" list $existing) }}
{{- $user := "" }}
{{- $isDefault := not $listeners }}
{{- if $isDefault }}
  {{- $scram := dict "type" "internal" "authentication" (dict "type" "scram-sha-512") }}
  {{- $listeners = list (merge (dict "name" "plain" "port" 9092 "tls" false) $scram) (merge (dict "name" "tls" "port" 9093 "tls" true) $scram) }}
  {{- $user = print $cluster.name "-admin" }}
{{- end }}
{{- /* The user and the ACLs stay for as long as any listener has a login. */}}
{{- range $listeners }}
  {{- if .authentication }}
    {{- $user = $user | default (dig "metadata" "annotations" "ottla.io/generated-user" "" $existing) }}
  {{- end }}
{{- end }}
{{- dict "listeners" $listeners "user" $user "isDefault" $isDefault | toJson }}
{{- end }}
