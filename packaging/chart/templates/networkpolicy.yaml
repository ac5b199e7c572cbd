{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "walrus.fullname" . }}
  {{- include "walrus.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "walrus.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8080 }, { port: 9094 }]
    - ports: [{ port: 6000 }]
      from:
        - podSelector:
            matchLabels:
              {{- include "walrus.selectorLabels" . | nindent 14 }}
{{- end }}
