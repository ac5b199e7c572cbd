{{- $name := include "walrus.fullname" . }}
{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  {{- include "walrus.metadataWith" (dict "root" . "labels" .Values.monitoring.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "walrus.selectorLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: clients
      path: /metrics
      # The alerts and the dashboard tell clusters apart by their job.
      relabelings:
        - { action: replace, targetLabel: job, replacement: walrus/{{ .Release.Namespace }}/{{ $name }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
      {{- with include "walrus.tlsSecret" . }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ $.Release.Namespace }}.svc
        ca: { secret: { name: {{ quote . }}, key: ca.crt } }
        {{- if $.Values.clientCertificates.required }}
        {{- $secret := quote $.Values.clientCertificates.existingSecret }}
        cert: { secret: { name: {{ $secret }}, key: tls.crt } }
        keySecret: { name: {{ $secret }}, key: tls.key }
        {{- end }}
      {{- end }}
      {{- with .Values.monitoring.existingSecret }}
      basicAuth:
        username: { name: {{ $name }}-metrics-user, key: username }
        password: { name: {{ quote . }}, key: password }
---
# A PodMonitor can read the user name only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-metrics-user
  {{- include "walrus.metadata" $ | nindent 2 }}
data:
  username: {{ b64enc "prometheus" }}
      {{- end }}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- include "walrus.metadataWith" (dict "root" . "labels" .Values.monitoring.labels) | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yaml" | replace `job="walrus"` `job=~"walrus/.+"` | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  {{- include "walrus.metadataWith" (dict "root" . "labels" (dict "grafana_dashboard" "1")) | nindent 2 }}
data:
  walrus.json: {{ .Files.Get "files/grafana.json" | toJson }}
{{- end }}
