apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "ottla.operator" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
  annotations:
    ottla.io/managed-crds: {{ include "ottla.managedCrds" . | quote }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "ottla.operator" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.operator.replicas }}
  selector:
    matchLabels: {{- include "ottla.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "ottla.labels" . | nindent 8 }}
      {{- with .Values.operator.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "ottla.operator" . | quote }}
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
      containers:
        - name: operator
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
          ports:
            - {name: http, containerPort: 8080}
          startupProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 1
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: /ready, port: http}
          livenessProbe:
            httpGet: {path: /live, port: http}
            timeoutSeconds: 5
          resources: {{ toJson .Values.operator.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
