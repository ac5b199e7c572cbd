{{- /* Rules that span several values. The schema's errors can't give advice. */}}
{{- with .Values }}
{{- $replicas := int .replicas }}
{{- if eq $replicas 2 }}
{{- fail "replicas is 2, so the cluster loses its quorum if either pod stops: use 1, or at least 3" }}
{{- end }}
{{- /* Helm can't ask the cluster for its members. A node counts as one until its claim is deleted,
also after a stop or an uninstallation. */}}
{{- $name := include "walrus.fullname" $ }}
{{- $current := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- range $id := untilStep (add1 $replicas | int) (mul 2 $replicas | max $current | add1 | int) 1 }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name $id) }}
{{- $isRemoved := dig "metadata" "deletionTimestamp" "" $claim }}
{{- if and $replicas (or (ge $current $id) $claim) (not $isRemoved) }}
{{- fail (printf "replicas is %d, but node %d may still be a member, which can leave no quorum: first run `walrus cli nodes remove %d`, wait until `walrus cli nodes list` no longer lists it, and run `kubectl delete pvc data-%s-%d --wait=false`. If no new pod has ever started, use `helm rollback`, and then delete their claims" $replicas $id $id $name $id) }}
{{- end }}
{{- end }}
{{- if and .tls.extraDnsNames (not .tls.issuerRef) }}
{{- fail "tls.issuerRef is empty: set it, or remove tls.extraDnsNames" }}
{{- end }}
{{- if and (eq .external.type "NodePort") (gt $replicas 9) }}
{{- fail "external.type is NodePort, which supports at most 9 replicas: use LoadBalancer or ClusterIP" }}
{{- end }}
{{- if and .auth.enabled (not .auth.existingSecret) }}
{{- fail "auth.existingSecret is empty: name a Secret with the key `password`, or set auth.enabled=false to give every client full access" }}
{{- end }}
{{- if and (not .auth.enabled) (or .auth.existingSecret .users .external.host .monitoring.existingSecret) }}
{{- fail "auth.enabled is false: enable it, or remove auth.existingSecret, users, external.host and monitoring.existingSecret" }}
{{- end }}
{{- $issuers := keys (.oidc.issuers | default dict) }}
{{- if .oidc.kubernetes.enabled }}{{ $issuers = append $issuers "k8s" }}{{ end }}
{{- if and $issuers (not .auth.enabled) }}
{{- fail "auth.enabled is false, but with oidc the nodes need the cluster password to join: enable it, and set auth.existingSecret" }}
{{- end }}
{{- range $principal, $_ := .oidc.acls }}
{{- if not (has (trimPrefix "group:" $principal | splitList ":" | first) $issuers) }}
{{- fail (printf "oidc.acls names %s, which belongs to no issuer: start it with a key of oidc.issuers, or with k8s: if oidc.kubernetes.enabled is set" $principal) }}
{{- end }}
{{- end }}
{{- with .oidc.signOn }}
{{- if and (values . | compact) (not (and (hasKey ($.Values.oidc.issuers | default dict) .issuer) (or .clientId .cliClientId))) }}
{{- fail "oidc.signOn is incomplete: set issuer to a key of oidc.issuers, and set clientId or cliClientId" }}
{{- end }}
{{- if and (or .clientId .consoleUrl .existingSecret .sessionLifetime) (not (and .clientId .consoleUrl)) }}
{{- fail "oidc.signOn is incomplete for the console: set both clientId and consoleUrl" }}
{{- end }}
{{- end }}
{{- with .clientCertificates }}
{{- if and (or .required .existingSecret .acls) (not .caConfigMap) }}
{{- fail "clientCertificates.caConfigMap is empty: set it, or remove the other clientCertificates values" }}
{{- end }}
{{- if and .caConfigMap (not (and $.Values.auth.enabled (include "walrus.tlsSecret" $))) }}
{{- fail "clientCertificates needs TLS and the cluster password: set tls.existingSecret or tls.issuerRef, and auth.existingSecret" }}
{{- end }}
{{- if and .required (not .existingSecret) }}
{{- fail "clientCertificates.required would lock out the users Job, Prometheus and the CLI in the pods: set clientCertificates.existingSecret to a Secret with a client certificate for them" }}
{{- end }}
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
{{- if and .external.host (gt $replicas 1) (ne .external.type "NodePort") (not (contains "{id}" .external.host)) }}
{{- fail (printf "external.host is %s for all pods: include {id}, as in kafka-{id}.example.com" .external.host) }}
{{- end }}
{{- if and .external.host (not (include "walrus.tlsSecret" $)) (not .external.plaintext) }}
{{- fail "external.host would publish passwords and messages without TLS: set tls.issuerRef or tls.existingSecret, or external.plaintext=true on a private network" }}
{{- end }}
{{- if and .monitoring.podMonitor .auth.enabled (not .monitoring.existingSecret) }}
{{- fail "monitoring.existingSecret is empty: name a Secret with the key `password`, with which Prometheus logs in" }}
{{- end }}
{{- end }}
