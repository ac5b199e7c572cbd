{{- if .Values.tls.issuerRef }}
{{- $name := include "walrus.fullname" . }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  {{- include "walrus.metadata" . | nindent 2 }}
spec:
  secretName: {{ include "walrus.tlsSecret" . }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  commonName: {{ $name }}
  privateKey: { algorithm: ECDSA, encoding: PKCS8 }
  usages: [digital signature, server auth]
  dnsNames:
    - {{ $name }}
    - {{ $name }}.{{ .Release.Namespace }}
    - {{ $name }}.{{ .Release.Namespace }}.svc
    - {{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
    - "*.{{ include "walrus.domain" . }}"
    - "*.{{ include "walrus.domain" . }}.{{ .Values.clusterDomain }}"
    {{- with .Values.tls.extraDnsNames }}{{ toYaml . | nindent 4 }}{{ end }}
    {{- if .Values.external.host }}
    {{- range until (int .Values.replicas) }}
    - {{ $.Values.external.host | replace "{id}" (add1 . | toString) }}
    {{- end }}
    {{- end }}
{{- end }}
