{{- $name := include "walrus.fullname" . }}
# Only a node with an empty volume uses these. They are not in the pod template, so that a change restarts no running
# pod, and reaches a pod that keeps failing. A rolling update would wait for that pod forever.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
  {{- include "walrus.metadata" . | nindent 2 }}
data:
  {{- $nodes := list }}
  {{- range until (int .Values.replicas) }}
  {{- $nodes = append $nodes (printf "%s-%d.%s:6000" $name (add1 .) (include "walrus.domain" $)) }}
  {{- end }}
  WALRUS_JOIN: {{ join "," $nodes | quote }}
  {{- if .Values.restore.cluster }}
  WALRUS_BOOTSTRAP: restore={{ .Values.restore.cluster }}
    {{- with .Values.restore.at }},at={{ . }}{{ end }}
    {{- with .Values.restore.ignoreNewer }},ignore-newer={{ . }}{{ end }}
    {{- if .Values.restore.acceptLoss }},accept-loss{{ end }}
  {{- else }}
  WALRUS_BOOTSTRAP: guarded
  {{- end }}
