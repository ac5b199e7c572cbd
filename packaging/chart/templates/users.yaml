{{- $name := include "walrus.fullname" . }}
{{- $tls := include "walrus.tlsSecret" . }}
{{- $clients := .Values.clientCertificates }}
{{- $grants := merge (dict) (.Values.oidc.acls | default dict) ($clients.acls | default dict) }}
{{- $users := deepCopy .Values.users }}
{{- with .Values.monitoring.existingSecret }}
{{- $acls := list "describe cluster" "describe topic *" "describe group *" }}
{{- $_ := set $users "prometheus" (dict "existingSecret" . "acls" $acls) }}
{{- end }}
{{- if and (or $users $grants) .Values.replicas }}
# Not a hook: a hook would wait for the pods of a parent chart, which may need their users to become ready.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job is immutable, so each change needs a new name.
  name: {{ $name }}-users-{{ list .Values .Chart.Version .Release.Revision | toJson | sha256sum | trunc 8 }}
  {{- include "walrus.metadata" . | nindent 2 }}
spec:
  template:
    metadata:
      # Without the selector labels, so that the Services send no traffic to this pod.
      labels: {{ merge (dict) .Values.usersJob.podLabels .Values.podLabels .Values.commonLabels | toJson }}
      annotations: {{ merge (dict) .Values.usersJob.podAnnotations .Values.podAnnotations .Values.commonAnnotations | toJson }}
    spec:
      {{- include "walrus.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: users
          {{- include "walrus.container" . | nindent 10 }}
          command: [/bin/sh, -exc]
          args:
            - |
              # Setting a password closes the user's sessions, so a valid one is left alone.
              set_password() {
                file=/etc/walrus/users/$1/password
                walrus cli --user "$1" --password-file "$file" topics >/dev/null 2>&1 ||
                  walrus cli users add "$1" --new-password-file "$file" ||
                  walrus cli users password "$1" --new-password-file "$file"
              }
              until walrus cli --wait 60s users; do sleep 5; done
              {{- range $user, $spec := $users }}
              set_password {{ $user }}
              {{- range $spec.acls }}
              walrus cli grant {{ $user }}{{ range splitList " " . }} {{ squote . }}{{ end }}
              {{- end }}
              {{- end }}
              {{- range $principal, $acls := $grants }}
              {{- range $acls }}
              walrus cli grant {{ squote $principal }}{{ range splitList " " . }} {{ squote . }}{{ end }}
              {{- end }}
              {{- end }}
          env:
            - { name: WALRUS_ADDR, value: "{{ $name }}.{{ .Release.Namespace }}.svc:8080" }
            - { name: WALRUS_PASSWORD_FILE, value: /etc/walrus/auth/password }
            {{- if $tls }}
            - { name: WALRUS_TLS_CA, value: /etc/walrus/tls/ca.crt }
            {{- end }}
            {{- if $clients.required }}
            - { name: WALRUS_CLIENT_CERT, value: /etc/walrus/client/tls.crt }
            - { name: WALRUS_CLIENT_KEY, value: /etc/walrus/client/tls.key }
            {{- end }}
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: secrets, mountPath: /etc/walrus, readOnly: true }
      volumes:
        - name: secrets
          projected:
            sources:
              - secret:
                  name: {{ quote .Values.auth.existingSecret }}
                  items: [{ key: password, path: auth/password }]
              {{- if $tls }}
              - secret:
                  name: {{ quote $tls }}
                  items: [{ key: ca.crt, path: tls/ca.crt }]
              {{- end }}
              {{- if $clients.required }}
              - secret:
                  name: {{ quote $clients.existingSecret }}
                  items: [{ key: tls.crt, path: client/tls.crt }, { key: tls.key, path: client/tls.key }]
              {{- end }}
              {{- range $user, $spec := $users }}
              - secret:
                  name: {{ quote $spec.existingSecret }}
                  items: [{ key: password, path: "users/{{ $user }}/password" }]
              {{- end }}
{{- end }}
