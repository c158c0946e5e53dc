{{- include "ottla.checkReleasedCrds" . }}
{{- $managed := include "ottla.managedCrds" . | fromJsonArray }}
{{- range $group, $api := .Files.Get "files/kinds.yaml" | fromYaml }}
{{- range $kind, $it := $api.kinds }}
{{- if has (printf "%s.%s" $it.plural $group) $managed }}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: {{ $it.plural }}.{{ $group }}
  labels:
    app.kubernetes.io/part-of: ottla
  annotations:
    # Deleting a definition would delete its resources, and with them the clusters.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  group: {{ $group }}
  scope: Namespaced
  names:
    kind: {{ $kind }}
    plural: {{ $it.plural }}
    singular: {{ lower $kind }}
    {{- with $it.shortNames }}
    shortNames: {{ toJson . }}
    {{- end }}
    categories: {{ toJson $api.categories }}
  versions:
    {{- range $index, $version := $api.versions }}
    - name: {{ $version }}
      served: true
      storage: {{ eq $index 0 }}
      subresources:
        status: {}
        {{- with $it.scale }}
        scale: {{ toJson . }}
        {{- end }}
      additionalPrinterColumns:
        {{- range $it.columns }}
        - {{ dict "name" (index . 0) "type" (index . 1) "jsonPath" (index . 2) | toJson }}
        {{- end }}
        {{- if not $it.hasNoReadyColumn }}
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
        {{- end }}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Message, type: string, priority: 1, jsonPath: ".status.conditions[0].message"}
      schema:
        openAPIV3Schema:
          {{- include "ottla.crdSchema" $it | nindent 10 }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
