{{/* The default is specific to the installation, so that another one can't replay the tokens that it receives. */}}
{{- define "walrus.kubernetesAudience" -}}
{{ .Values.oidc.kubernetes.audience | default (printf "%s.%s.svc" (include "walrus.fullname" .) .Release.Namespace) }}
{{- end }}

{{/* The nodes' variables. Each is a list of NAME=VALUE, so that no value applies to another issuer. */}}
{{- define "walrus.oidcEnv" -}}
{{- $issuers := dict }}
{{- range $name, $spec := .Values.oidc.issuers }}
{{- $ca := empty $spec.caConfigMap | ternary "" (printf "/etc/walrus/oidc/%s/ca.crt" $name) }}
{{- $_ := set $issuers $name (dict "ISSUER" $spec.url "AUDIENCE" $spec.audience "USER_CLAIM" $spec.userClaim "GROUPS_CLAIM" $spec.groupsClaim "KEYS" $spec.keysUrl "CA" $ca) }}
{{- end }}
{{- if .Values.oidc.kubernetes.enabled }}
{{- /* The issuer's URL may be unreachable from a pod, so the keys come from the API server. */}}
{{- $_ := set $issuers "k8s" (dict
  "ISSUER" (.Values.oidc.kubernetes.issuer | default (printf "https://kubernetes.default.svc.%s" .Values.clusterDomain))
  "AUDIENCE" (include "walrus.kubernetesAudience" .)
  "KEYS" "https://kubernetes.default.svc/openid/v1/jwks"
  "CA" "/etc/walrus/oidc/k8s/ca.crt"
  "PROVIDER_TOKEN_FILE" "/etc/walrus/oidc/k8s/token") }}
{{- end }}
{{- range $variable := list "ISSUER" "AUDIENCE" "USER_CLAIM" "GROUPS_CLAIM" "KEYS" "CA" "PROVIDER_TOKEN_FILE" }}
{{- $values := list }}
{{- range $name, $issuer := $issuers }}
{{- with get $issuer $variable }}{{ $values = append $values (printf "%s=%s" $name .) }}{{ end }}
{{- end }}
{{- with $values }}
- { name: WALRUS_OIDC_{{ $variable }}, value: {{ join "," . | quote }} }
{{- end }}
{{- end }}
{{- with .Values.oidc.signOn }}
{{- $prefix := printf "%s=" .issuer }}
{{- $secret := empty .existingSecret | ternary "" "/etc/walrus/oidc/client.secret" }}
{{- $scopes := join (printf ",%s" $prefix) .scopes }}
{{- range $variable, $value := dict "CLIENT_ID" .clientId "CLIENT_SECRET_FILE" $secret "CONSOLE_URL" .consoleUrl "CLI_CLIENT_ID" .cliClientId "SCOPES" $scopes }}
{{- with $value }}
- { name: WALRUS_OIDC_{{ $variable }}, value: {{ print $prefix . | quote }} }
{{- end }}
{{- end }}
{{- with .sessionLifetime }}
- { name: WALRUS_OIDC_SESSION_LIFETIME, value: {{ quote . }} }
{{- end }}
{{- end }}
{{- end }}

{{/* The sources of the volume at /etc/walrus/oidc. Empty if no issuer needs a file. */}}
{{- define "walrus.oidcFiles" -}}
{{- with .Values.oidc.signOn.existingSecret }}
- secret: { name: {{ quote . }}, items: [{ key: client-secret, path: client.secret }] }
{{- end }}
{{- if .Values.oidc.kubernetes.enabled }}
- serviceAccountToken: { path: k8s/token }
- configMap: { name: kube-root-ca.crt, items: [{ key: ca.crt, path: k8s/ca.crt }] }
{{- end }}
{{- range $name, $spec := .Values.oidc.issuers }}
{{- with $spec.caConfigMap }}
- configMap: { name: {{ quote . }}, items: [{ key: ca.crt, path: {{ $name }}/ca.crt }] }
{{- end }}
{{- end }}
{{- end }}
