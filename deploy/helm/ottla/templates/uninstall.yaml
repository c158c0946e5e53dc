{{- /* Finalizers that outlive the operator would block the deletion of their resources and namespaces. */}}
{{- if .Values.rbac.create }}
{{- $name := print (include "ottla.operator" .) "-end" }}
{{- $hook := dict "helm.sh/hook" "post-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $rules := printf "- {apiGroups: [kafka.strimzi.io, ottla.io], resources: %s, verbs: [list, patch]}" (include "ottla.finalized" .) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  annotations: {{ toJson $hook }}
{{- range include "ottla.roleScopes" . | fromJsonArray }}
{{ include "ottla.grant" (dict "root" $ "name" (print (include "ottla.clusterWide" $) ".end") "namespace" . "rules" $rules "account" $name "hook" $hook) }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "1") $hook | toJson }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 240
  template:
    spec:
      serviceAccountName: {{ quote $name }}
      restartPolicy: Never
      {{- include "ottla.podSettings" . | nindent 6 }}
      containers:
        - name: remove-finalizers
          {{- include "ottla.container" . | nindent 10 }}
            - --remove-finalizers
{{- end }}
