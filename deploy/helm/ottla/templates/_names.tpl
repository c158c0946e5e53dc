{{/* The name of the operator's objects. */}}
{{- define "ottla.operator" -}}
{{ .Release.Name | trunc 50 | trimSuffix "-" }}-operator
{{- end }}

{{/* The name of cluster-wide objects, which differs between releases in different namespaces. */}}
{{- define "ottla.clusterWide" -}}
{{ include "ottla.operator" . }}.{{ .Release.Namespace }}
{{- end }}

{{- define "ottla.selector" -}}
app.kubernetes.io/name: ottla-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ottla.labels" -}}
{{ include "ottla.selector" . }}
app.kubernetes.io/part-of: ottla
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{/* The namespaces that the operator watches unless it watches all, as a JSON list. */}}
{{- define "ottla.namespaces" -}}
{{ prepend .Values.watchNamespaces .Release.Namespace | uniq | toJson }}
{{- end }}

{{/* The resources on which the operator sets finalizers. */}}
{{- define "ottla.finalized" -}}
[kafkamirrorlinks, kafkaqueues, kafkarebalances, kafkatenants, kafkatopics, kafkausers]
{{- end }}
