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
      {{- include "ottla.podSettings" . | nindent 6 }}
      containers:
        - name: operator
          {{- include "ottla.container" . | nindent 10 }}
          ports:
            - {name: http, containerPort: 8080}
          startupProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: /ready, port: http}
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /live, port: http}
            timeoutSeconds: 5
