{{/* What the Deployment and the uninstall hook share. */}}
{{- define "ottla.podSettings" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick .Values.operator "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* It ends with the arguments, so that one can be added. */}}
{{- define "ottla.container" -}}
resources: {{ toJson .Values.operator.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
image: {{ printf "%s:%s" .Values.operator.image.repository (.Values.operator.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
args:
  - {{ printf "--image=%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
  - --image-pull-policy={{ .Values.image.pullPolicy }}
  {{- with .Values.image.pullSecrets }}
  - {{ print "--image-pull-secrets=" (join "," .) | quote }}
  {{- end }}
  {{- if not .Values.watchAnyNamespace }}
  - {{ print "--watch-namespaces=" (include "ottla.namespaces" . | fromJsonArray | join ",") | quote }}
  {{- end }}
  - {{ print "--namespace=" .Release.Namespace | quote }}
  - {{ print "--lease=" (include "ottla.operator" .) | quote }}
  - {{ print "--cluster-domain=" .Values.clusterDomain | quote }}
  {{- with int .Values.operator.resyncSeconds }}
  - --resync-seconds={{ . }}
  {{- end }}
  - {{ print "--log=" .Values.operator.logLevel | quote }}
  - --log-format={{ .Values.operator.logFormat }}
{{- end }}

{{/* The namespaces that need a role, as a JSON list. An empty name stands for all. */}}
{{- define "ottla.roleScopes" -}}
{{ ternary `[""]` (include "ottla.namespaces" .) .Values.watchAnyNamespace }}
{{- end }}

{{/* A role and its binding to the operator or to `account`. Without a namespace, they are cluster-wide. */}}
{{- define "ottla.grant" -}}
{{- $kind := ternary "ClusterRole" "Role" (empty .namespace) }}
{{- $metadata := dict "name" .name "labels" (include "ottla.labels" .root | fromYaml) }}
{{- with .hook }}{{ $_ := set $metadata "annotations" . }}{{ end }}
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
    name: {{ .account | default (include "ottla.operator" .root) | quote }}
    namespace: {{ quote .root.Release.Namespace }}
{{- end }}
