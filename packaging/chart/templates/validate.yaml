{{- /* Rules that span several values. The schema's errors can't give advice. */}}
{{- with .Values }}
{{- if and .auth.enabled (not .auth.existingSecret) }}
{{- fail "auth.existingSecret is empty: name a Secret with the key `password`, or set auth.enabled=false to give every client full access" }}
{{- end }}
{{- if and (not .auth.enabled) (or .auth.existingSecret .users .external.host .monitoring.existingSecret) }}
{{- fail "auth.enabled is false: enable it, or remove auth.existingSecret, users, external.host and monitoring.existingSecret" }}
{{- end }}
{{- if and .tls.existingSecret .tls.issuerRef }}
{{- fail "tls.existingSecret and tls.issuerRef are both set: choose one" }}
{{- end }}
{{- if and (or .restore.cluster .bucket.existingSecret) (not .bucket.url) }}
{{- fail "bucket.url is empty: set it, or remove restore.cluster and bucket.existingSecret" }}
{{- end }}
{{- if and (or .restore.at .restore.ignoreNewer .restore.acceptLoss) (not .restore.cluster) }}
{{- fail "restore.cluster is empty: set it, or remove the other restore values" }}
{{- end }}
{{- if and .external.host (gt (int .replicas) 1) (not (contains "{id}" .external.host)) }}
{{- fail (printf "external.host is %s for all pods: include {id}, as in kafka-{id}.example.com" .external.host) }}
{{- end }}
{{- if and .monitoring.podMonitor .auth.enabled (not .monitoring.existingSecret) }}
{{- fail "monitoring.existingSecret is empty: name a Secret with the key `password`, with which Prometheus logs in" }}
{{- end }}
{{- end }}
