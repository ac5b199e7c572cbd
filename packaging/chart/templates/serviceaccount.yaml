apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "walrus.fullname" . }}
  {{- include "walrus.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
