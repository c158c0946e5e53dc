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

{{/*
The user as which Prometheus scrapes the cluster, if it needs one. Where there are logins, a scrape without one lacks all
series of topics and groups, such as consumer lag. Nodes check passwords at their first listener with SASL.
*/}}
{{- define "ottla.metricsUser" -}}
{{- $cluster := .Values.cluster }}
{{- $config := merge (dict) (dig "kafka" "config" dict $cluster.spec) ($cluster.config | default dict) }}
{{- $method := get $config "authentication.method" }}
{{- $isDecided := or (hasKey $config "metrics.anonymous.names") (eq $method "NONE") (hasKey $cluster.spec "extraMetrics") (hasKey $cluster.spec "kafkaExporter") }}
{{- if and .Values.monitoring.podMonitors (ne $cluster.plan "none") (not $isDecided) }}
  {{- $named := get $config "authentication.listener.name" | lower }}
  {{- $hasLogins := false }}
  {{- $sasl := "" }}
  {{- range $listener := (include "ottla.access" . | fromJson).listeners }}
    {{- with $listener.authentication }}
      {{- $hasLogins = true }}
      {{- if and (ne .type "tls") (has $named (list "" (printf "%s-%d" $listener.name (int $listener.port)))) }}
        {{- $sasl = $sasl | default .type }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if and (eq $sasl "scram-sha-512") (ne $method "BEARER") }}
    {{- print $cluster.name "-metrics" }}
  {{- else if $hasLogins }}
    {{- fail "Prometheus cannot log in to this cluster with SCRAM, so the PodMonitors would get no consumer lag; in cluster.config, set metrics.anonymous.names to true to show the names of topics and groups without a login, or to false to do without them" }}
  {{- end }}
{{- end }}
{{- end }}
