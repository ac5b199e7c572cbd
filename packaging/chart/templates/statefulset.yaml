{{- $name := include "walrus.fullname" . }}
{{- $tls := include "walrus.tlsSecret" . }}
{{- $clients := .Values.clientCertificates }}
{{- $registry := .Values.schemaRegistry }}
{{- $scheme := empty $tls | ternary "HTTP" "HTTPS" }}
{{- $oidcFiles := include "walrus.oidcFiles" . | trim }}
{{- $isCluster := gt (int .Values.replicas) 1 }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "walrus.metadata" . | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # Ordinals are node ids.
  ordinals: { start: 1 }
  # No node is ready until a majority is running.
  podManagementPolicy: Parallel
  {{- with .Values.updateStrategy }}
  updateStrategy: {{ toJson . }}
  {{- end }}
  {{- if $isCluster }}
  # A ready node has caught up. This margin lets clients reconnect before the next node stops.
  minReadySeconds: 30
  {{- end }}
  selector:
    matchLabels:
      {{- include "walrus.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "walrus.selectorLabels" . | nindent 8 }}
        {{- with merge (dict) .Values.podLabels .Values.commonLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations: {{ merge (dict) .Values.podAnnotations .Values.commonAnnotations | toJson }}
    spec:
      {{- include "walrus.pod" . | nindent 6 }}
      serviceAccountName: {{ include "walrus.serviceAccount" . }}
      # After a restart, DNS may have the pod's old address. The certificate covers this name too.
      hostAliases: [{ ip: 127.0.0.1, hostnames: [self.{{ include "walrus.domain" . }}] }]
      # Time for a controlled shutdown.
      terminationGracePeriodSeconds: 60
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "walrus.selectorLabels" . | nindent 18 }}
      {{- end }}
      {{- if and $isCluster .Values.zones }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          minDomains: {{ .Values.zones }}
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              {{- include "walrus.selectorLabels" . | nindent 14 }}
      {{- end }}
      containers:
        - name: walrus
          {{- include "walrus.container" . | nindent 10 }}
          args: [serve, --data-dir, /var/lib/walrus{{ if not .Values.auth.enabled }}, --remove-cluster-password{{ end }}]
          terminationMessagePolicy: FallbackToLogsOnError
          envFrom:
            - configMapRef: { name: {{ $name }}-bootstrap }
            {{- with .Values.bucket.existingSecret }}
            - secretRef: { name: {{ quote . }} }
            {{- end }}
          env:
            - name: WALRUS_NODE_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - name: WALRUS_MACHINE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            # Pods have this label since Kubernetes 1.35. An empty variable counts as unset.
            - name: WALRUS_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- /* Server-side apply rejects a variable that extraEnv repeats. */}}
            {{- $hosts := list "WALRUS_CLIENT_HOST" "WALRUS_RAFT_HOST" }}
            {{- range .Values.extraEnv }}{{ $hosts = without $hosts .name }}{{ end }}
            {{- range $hosts }}
            - { name: {{ . }}, value: {{ quote $.Values.listenHost }} }
            {{- end }}
            - name: WALRUS_RAFT_ADVERTISE_HOST
              value: {{ $name }}-$(WALRUS_NODE_ID).{{ include "walrus.domain" . }}
            # WALRUS_ADDR and WALRUS_PASSWORD_FILE are for `walrus cli` in the pod.
            # The second address serves a node that doesn't listen on loopback.
            - name: WALRUS_ADDR
              value: self.{{ include "walrus.domain" . }}:8080,$(WALRUS_RAFT_ADVERTISE_HOST):8080
            {{- if .Values.auth.enabled }}
            - { name: WALRUS_PASSWORD_FILE, value: /etc/walrus/auth/password }
            - { name: WALRUS_CLUSTER_PASSWORD_FILE, value: /etc/walrus/auth/password }
            {{- end }}
            {{- if $tls }}
            - { name: WALRUS_TLS_CERT, value: /etc/walrus/tls/tls.crt }
            - { name: WALRUS_TLS_KEY, value: /etc/walrus/tls/tls.key }
            - { name: WALRUS_TLS_CA, value: /etc/walrus/tls/ca.crt }
            {{- end }}
            {{- if $clients.caConfigMap }}
            - { name: WALRUS_TLS_CLIENT_CA, value: /etc/walrus/client/ca.crt }
            - { name: WALRUS_TLS_CLIENT_AUTH, value: {{ $clients.required | ternary "required" "requested" }} }
            - { name: WALRUS_TLS_CLIENT_PRINCIPAL, value: {{ $clients.principal }} }
            {{- end }}
            {{- if $clients.required }}
            - { name: WALRUS_CLIENT_CERT, value: /etc/walrus/client/tls.crt }
            - { name: WALRUS_CLIENT_KEY, value: /etc/walrus/client/tls.key }
            {{- end }}
            {{- with include "walrus.oidcEnv" . | trim }}{{ nindent 12 . }}{{ end }}
            {{- with $registry.url }}
            - { name: WALRUS_SCHEMA_REGISTRY, value: {{ quote . }} }
            {{- if $registry.existingSecret }}
            - { name: WALRUS_SCHEMA_REGISTRY_CREDENTIALS_FILE, value: /etc/walrus/registry/credentials }
            {{- end }}
            {{- if $registry.caConfigMap }}
            - { name: WALRUS_SCHEMA_REGISTRY_CA, value: /etc/walrus/registry/ca.crt }
            {{- end }}
            {{- end }}
            {{- with .Values.bucket.url }}
            - { name: WALRUS_BUCKET, value: {{ quote . }} }
            {{- end }}
            {{- with .Values.external.host }}
            {{- $port := eq $.Values.external.type "NodePort" | ternary $.Values.external.nodePort $.Values.external.port }}
            - name: WALRUS_CLIENT_LISTENER
              value: 9094={{ printf "%s:%v" . $port | replace "{id}" "$(WALRUS_NODE_ID)" }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: clients, containerPort: 8080 }
            - { name: raft, containerPort: 6000 }
            {{- if .Values.external.host }}
            - { name: external, containerPort: 9094 }
            {{- end }}
          startupProbe:
            httpGet: { path: /live, port: clients, scheme: {{ $scheme }} }
            {{- with .Values.startupProbe }}{{ toYaml . | nindent 12 }}{{ end }}
          livenessProbe:
            httpGet: { path: /live, port: clients, scheme: {{ $scheme }} }
            {{- with .Values.livenessProbe }}{{ toYaml . | nindent 12 }}{{ end }}
          readinessProbe:
            httpGet: { path: /ready, port: clients, scheme: {{ $scheme }} }
            {{- with .Values.readinessProbe }}{{ toYaml . | nindent 12 }}{{ end }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/walrus }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.auth.enabled }}
            - { name: auth, mountPath: /etc/walrus/auth, readOnly: true }
            {{- end }}
            {{- if $tls }}
            - { name: tls, mountPath: /etc/walrus/tls, readOnly: true }
            {{- end }}
            {{- if $clients.caConfigMap }}
            - { name: client, mountPath: /etc/walrus/client, readOnly: true }
            {{- end }}
            {{- if or $registry.existingSecret $registry.caConfigMap }}
            - { name: registry, mountPath: /etc/walrus/registry, readOnly: true }
            {{- end }}
            {{- if $oidcFiles }}
            - { name: oidc, mountPath: /etc/walrus/oidc, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        # For the output of commands such as `walrus cli bug-report`.
        - { name: tmp, emptyDir: {} }
        {{- if .Values.auth.enabled }}
        - { name: auth, secret: { secretName: {{ quote .Values.auth.existingSecret }} } }
        {{- end }}
        {{- if $tls }}
        - { name: tls, secret: { secretName: {{ quote $tls }} } }
        {{- end }}
        {{- with $clients.caConfigMap }}
        - name: client
          projected:
            sources:
              - configMap: { name: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] }
              {{- if $clients.required }}
              - secret:
                  name: {{ quote $clients.existingSecret }}
                  items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
              {{- end }}
        {{- end }}
        {{- if or $registry.existingSecret $registry.caConfigMap }}
        - name: registry
          projected:
            sources:
              {{- with $registry.existingSecret }}
              - secret: { name: {{ quote . }}, items: [{ key: credentials, path: credentials }] }
              {{- end }}
              {{- with $registry.caConfigMap }}
              - configMap: { name: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] }
              {{- end }}
        {{- end }}
        {{- with $oidcFiles }}
        - name: oidc
          projected:
            sources:
              {{- nindent 14 . }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
