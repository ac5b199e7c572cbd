{{- $name := include "walrus.fullname" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "walrus.metadataWith" (dict "root" . "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  selector:
    {{- include "walrus.selectorLabels" . | nindent 4 }}
  ports:
    - { name: clients, port: 8080 }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  {{- include "walrus.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # Readiness requires a quorum, so the nodes must find each other first.
  publishNotReadyAddresses: true
  selector:
    {{- include "walrus.selectorLabels" . | nindent 4 }}
  ports:
    - { name: clients, port: 8080 }
    - { name: raft, port: 6000 }
{{- if .Values.external.host }}
{{- range until (int .Values.replicas) }}
{{- $id := add1 . | toString }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external-{{ $id }}
  {{- include "walrus.metadataWith" (dict "root" $ "annotations" $.Values.external.annotations) | replace "{id}" $id | nindent 2 }}
spec:
  type: {{ $.Values.external.type }}
  {{- if eq $.Values.external.type "LoadBalancer" }}
  # Preserves client addresses, for login throttling.
  externalTrafficPolicy: Local
  {{- end }}
  {{- with $.Values.external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  # A node serves clients during its controlled shutdown.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - name: external
      port: {{ $.Values.external.port }}
      targetPort: external
      {{- if eq $.Values.external.type "NodePort" }}
      nodePort: {{ replace "{id}" $id $.Values.external.nodePort }}
      {{- end }}
{{- end }}
{{- end }}
