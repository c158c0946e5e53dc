{{- $labels := merge (include "ottla.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.podMonitors }}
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
        - {targetLabel: job, replacement: ottla}
        - {targetLabel: kafka_cluster, sourceLabels: [__meta_kubernetes_pod_label_strimzi_io_cluster]}
        # A pod gets a new address with each restart.
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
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
