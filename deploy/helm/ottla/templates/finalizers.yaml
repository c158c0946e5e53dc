{{- /*
When a watched namespace is deleted, the operator's Role goes with it, often before the operator has removed its
finalizers there. A ClusterRole outlives the namespace, and the policy confines it to the watched namespaces.
*/}}
{{- if and .Values.rbac.create .Values.rbac.removeFinalizers .Values.watchNamespaces (not .Values.watchAnyNamespace) }}
{{- $name := print (include "ottla.clusterWide" .) ".finalizers" }}
{{- $resources := include "ottla.finalized" . }}
{{- $user := printf "system:serviceaccount:%s:%s" .Release.Namespace (include "ottla.operator" .) }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ quote $name }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  matchConstraints:
    resourceRules:
      - {apiGroups: [kafka.strimzi.io, ottla.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: {{ $resources }}}
  matchConditions:
    - name: operator
      expression: {{ printf "request.userInfo.username == %q" $user | quote }}
  validations:
    - expression: {{ print "request.namespace in " (include "ottla.namespaces" .) | quote }}
      message: the operator does not watch this namespace
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ quote $name }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  policyName: {{ quote $name }}
  validationActions: [Deny]
{{ include "ottla.grant" (dict "root" . "name" $name "rules" (printf "- {apiGroups: [kafka.strimzi.io, ottla.io], resources: %s, verbs: [patch]}" $resources)) }}
{{- end }}
