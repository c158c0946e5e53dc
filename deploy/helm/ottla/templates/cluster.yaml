{{/*
Helm checks all resources against the API before it creates any, so it cannot install a definition and a resource of it
together. While the definition is missing, the resources are hooks that carry the release's marks, and the next upgrade
adopts them. They are never hooks once they can exist, because Helm deletes a hook's resource before it creates it.
*/}}
{{- define "ottla.clusterAnnotations" -}}
helm.sh/resource-policy: keep
{{- if and .isFirst (has "kafkas.kafka.strimzi.io" (include "ottla.managedCrds" .root | fromJsonArray)) }}
helm.sh/hook: post-install,post-upgrade
# Any policy replaces the default one, which deletes the resource first.
helm.sh/hook-delete-policy: hook-failed
meta.helm.sh/release-name: {{ quote .root.Release.Name }}
meta.helm.sh/release-namespace: {{ quote .root.Release.Namespace }}
{{- end }}
{{- end }}

{{- with .Values.cluster }}
{{- if ne .plan "none" }}
{{- $hasV1 := $.Capabilities.APIVersions.Has "kafka.strimzi.io/v1/Kafka" }}
{{- $hasV1beta2 := $.Capabilities.APIVersions.Has "kafka.strimzi.io/v1beta2/Kafka" }}
{{- $version := ternary "v1beta2" "v1" (and $hasV1beta2 (not $hasV1)) }}
{{- $annotations := include "ottla.clusterAnnotations" (dict "root" $ "isFirst" (not (or $hasV1 $hasV1beta2))) }}
{{- $labels := dict "app.kubernetes.io/managed-by" $.Release.Service "app.kubernetes.io/instance" $.Release.Name "ottla.io/managed" "true" }}
{{- $config := deepCopy (.config | default dict) }}
{{- if and (eq .plan "ha") (not (hasKey $config "balancer.enable")) (not (hasKey $config "confluent.balancer.enable")) }}
  {{- $_ := set $config "balancer.enable" true }}
{{- end }}
{{- $access := include "ottla.access" $ | fromJson }}
{{- $spec := dict "kafka" (dict "listeners" $access.listeners "config" $config) "entityOperator" (dict "topicOperator" dict "userOperator" dict) }}
{{- range $service, $isOn := .services }}
  {{- if $isOn }}{{ $_ := set $spec "ottla" (set ($spec.ottla | default dict) $service dict) }}{{ end }}
{{- end }}
{{- $spec = mergeOverwrite (deepCopy $spec) (deepCopy .spec) }}
{{- with $access.user }}
  {{- $authorization := merge ($spec.kafka.authorization | default dict) (dict "type" "simple") }}
  {{- $_ := set $authorization "superUsers" (append ($authorization.superUsers | default list) . | uniq) }}
  {{- /* With this, the operator keeps the listeners of a cluster that `lookup` could not see. */}}
  {{- if and $access.isDefault (eq $authorization.type "simple") }}
    {{- $_ := set $authorization "authorizerClass" "ottla.io/chart-default" }}
  {{- end }}
  {{- $_ := set $spec.kafka "authorization" $authorization }}
{{- end }}
{{- $storage := dict "type" "persistent-claim" "size" .storage.size "deleteClaim" .storage.deleteClaim }}
{{- with .storage.class }}{{ $_ := set $storage "class" . }}{{ end }}
---
apiVersion: kafka.strimzi.io/{{ $version }}
kind: KafkaNodePool
metadata:
  name: {{ quote .poolName }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ merge (dict "strimzi.io/cluster" .name) $labels | toJson }}
  annotations: {{- $annotations | nindent 4 }}
spec:
  replicas: {{ int .replicas | default (get (dict "standard" 1 "ha" 3) .plan) }}
  roles: [controller, broker]
  storage: {{ toJson $storage }}
  {{- with .resources }}
  resources: {{ toJson . }}
  {{- end }}
---
apiVersion: kafka.strimzi.io/{{ $version }}
kind: Kafka
metadata:
  name: {{ quote .name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ toJson $labels }}
  annotations: {{- $annotations | nindent 4 }}
    {{- with $access.user }}
    ottla.io/generated-user: {{ quote . }}
    {{- end }}
spec: {{ toJson $spec }}
{{- if $access.user }}
---
apiVersion: kafka.strimzi.io/{{ $version }}
kind: KafkaUser
metadata:
  name: {{ quote $access.user }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ merge (dict "strimzi.io/cluster" .name) $labels | toJson }}
  annotations: {{- $annotations | nindent 4 }}
spec:
  authentication: {type: scram-sha-512}
{{- end }}
{{- with include "ottla.metricsUser" $ }}
---
apiVersion: kafka.strimzi.io/{{ $version }}
kind: KafkaUser
metadata:
  name: {{ quote . }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ merge (dict "strimzi.io/cluster" $.Values.cluster.name) $labels | toJson }}
  annotations: {{- $annotations | nindent 4 }}
spec:
  authentication: {type: scram-sha-512}
  {{- if $spec.kafka.authorization }}
  authorization:
    type: simple
    acls:
      - {resource: {type: cluster}, operations: [Describe]}
      - {resource: {type: topic, name: "*"}, operations: [Describe]}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
