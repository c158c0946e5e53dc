{{- define "ottla.nodeRelabelings" -}}
- {targetLabel: job, replacement: ottla}
- {targetLabel: kafka_cluster, sourceLabels: [__meta_kubernetes_pod_label_strimzi_io_cluster]}
# A pod gets a new address with each restart.
- {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}

{{- $labels := merge (include "ottla.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.podMonitors }}
{{- $user := include "ottla.metricsUser" . }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "ottla.operator" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "ottla.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      interval: {{ quote .Values.monitoring.interval }}
      relabelings:
        - {targetLabel: job, replacement: ottla-operator}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ print (include "ottla.operator" .) "-nodes" | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  namespaceSelector:
    {{- if .Values.watchAnyNamespace }}
    any: true
    {{- else }}
    matchNames: {{ include "ottla.namespaces" . }}
    {{- end }}
  selector:
    matchLabels: {app.kubernetes.io/managed-by: ottla-operator}
  podMetricsEndpoints:
    - port: tcp-prometheus
      interval: {{ quote .Values.monitoring.interval }}
      relabelings:
        {{- if $user }}
        # The next PodMonitor has these.
        - action: drop
          sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_label_strimzi_io_name]
          regex: {{ printf "%s;%s-kafka" .Release.Namespace .Values.cluster.name | quote }}
        {{- end }}
        {{- include "ottla.nodeRelabelings" . | nindent 8 }}
{{- if $user }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ print (include "ottla.operator" .) "-cluster" | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/managed-by: ottla-operator
      strimzi.io/name: {{ print .Values.cluster.name "-kafka" | quote }}
  podMetricsEndpoints:
    - port: tcp-prometheus
      interval: {{ quote .Values.monitoring.interval }}
      basicAuth:
        username: {name: {{ print $user "-name" | quote }}, key: username}
        password: {name: {{ quote $user }}, key: password}
      relabelings: {{- include "ottla.nodeRelabelings" . | nindent 8 }}
---
# A PodMonitor takes the name from a Secret too, and that of a KafkaUser has only the password.
apiVersion: v1
kind: Secret
metadata:
  name: {{ print $user "-name" | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
data:
  username: {{ b64enc $user }}
{{- end }}
{{- end }}
{{- if .Values.monitoring.rules }}
{{- $groups := (.Files.Get "files/rules.yml" | fromYaml).groups }}
{{- /* One Prometheus sees many clusters, and also Strimzi's, whose metrics have the same names. */}}
{{- range $groups }}
  {{- range .rules }}
    {{- $grouped := .expr | replace " by (" " by (namespace, kafka_cluster, " | replace " on (" " on (namespace, kafka_cluster, " }}
    {{- $grouped = regexReplaceAll `\b(sum|min|max)\(` $grouped "${1} by (namespace, kafka_cluster) (" }}
    {{- $scoped := regexReplaceAll `\b((kafka_[a-z]+_|ottla_|process_)[a-z_]+)([^a-z_{]|$)` $grouped `${1}{job="ottla"}${3}` }}
    {{- $_ := set . "expr" $scoped }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "ottla.operator" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  groups: {{- concat $groups (.Files.Get "files/operator-rules.yml" | fromYaml).groups | toYaml | nindent 4 }}
{{- end }}
