{{/* Leaves room for the suffixes of the Job and the Services. */}}
{{- define "walrus.fullname" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) }}
{{- .Values.fullnameOverride | default $name | trunc 45 | trimSuffix "-" }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "walrus.domain" -}}
{{ include "walrus.fullname" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "walrus.selectorLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* An object's metadata, except its name. Takes a dict of `root`, and optionally `labels` and `annotations`. */}}
{{- define "walrus.metadataWith" -}}
{{- $standard := dict "app.kubernetes.io/version" .root.Chart.AppVersion "app.kubernetes.io/managed-by" .root.Release.Service }}
{{- $selector := include "walrus.selectorLabels" .root | fromYaml -}}
namespace: {{ .root.Release.Namespace | quote }}
labels: {{ merge (dict) (.labels | default dict) $selector $standard .root.Values.commonLabels | toJson }}
{{- with merge (dict) (.annotations | default dict) .root.Values.commonAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "walrus.metadata" -}}
{{ include "walrus.metadataWith" (dict "root" .) }}
{{- end }}

{{- define "walrus.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "walrus.fullname" .) "default") | quote }}
{{- end }}

{{/* Empty without TLS. */}}
{{- define "walrus.tlsSecret" -}}
{{- if .Values.tls.issuerRef }}{{ include "walrus.fullname" . }}-tls{{ else }}{{ .Values.tls.existingSecret }}{{ end }}
{{- end }}

{{/* The fields that the pods of the nodes and of the Job share. */}}
{{- define "walrus.pod" -}}
# Nodes would read service variables such as WALRUS_PORT as settings.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "walrus.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}
