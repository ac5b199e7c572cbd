# See docs/operating/kubernetes.md.

# Default: <release>-walrus, or the release's name if it contains "walrus".
fullnameOverride: ""
# For all objects and pods, except the volume claims.
commonLabels: {}
commonAnnotations: {}

image:
  repository: localhost/walrus
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# 1, or at least 3. 0 stops all pods. Remove a node from the cluster before you decrease this.
replicas: 3
# The minimum number of zones that the pods are spread over. 0 ignores zones, as does a single replica.
zones: 3

# "::" accepts IPv4 and IPv6. Use 0.0.0.0 if the hosts' kernel has no IPv6 support.
listenHost: "::"
clusterDomain: cluster.local

auth:
  # If false, every client has full access.
  enabled: true
  # A Secret with the cluster password in the key `password`. The chart never generates one.
  existingSecret: ""

# Each Secret has the key `password`. ACLs have the syntax of `walrus cli grant`, without quotes.
#   billing:
#     existingSecret: billing
#     acls: ["read,write topic orders*", "read group billing"]
users: {}
# The Job that creates the users. These are merged over podLabels and podAnnotations.
usersJob:
  podLabels: {}
  podAnnotations: {}

# Logins with tokens. The nodes and the Job still use the cluster password.
oidc:
  # Accepts this cluster's service accounts, as k8s:system:serviceaccount:<namespace>:<name>.
  kubernetes:
    enabled: false
    # Default: https://kubernetes.default.svc.<clusterDomain>. Managed clusters have another one, which
    # `kubectl get --raw /.well-known/openid-configuration` shows.
    issuer: ""
    # Default: <full name>.<namespace>.svc.
    audience: ""
  # The key is the prefix of the issuer's principals. url and audience are required.
  #   sso:
  #     url: https://login.example.com/realms/shop
  #     audience: walrus
  #     userClaim: sub
  #     groupsClaim: realm_access.roles
  #     keysUrl: https://keycloak.sso.svc/realms/shop/protocol/openid-connect/certs
  #     caConfigMap: internal-ca  # with the key ca.crt
  issuers: {}
  # Single sign-on for the console and for `walrus cli login`.
  signOn:
    # A key of issuers.
    issuer: ""
    # The console's client, and its URL in a browser. The redirect URI is v1/sign-on-callback below that URL.
    clientId: ""
    consoleUrl: ""
    # A Secret with the key `client-secret`, unless that client is public.
    existingSecret: ""
    # Default: 1h.
    sessionLifetime: ""
    # A public client with the device flow.
    cliClientId: ""
    # In addition to openid. Default: profile and email.
    scopes: []
  # ACLs by principal, which the users Job adds.
  #   k8s:system:serviceaccount:shop:billing: ["read,write topic orders*"]
  #   group:sso:admins: ["alter cluster"]
  acls: {}

# Set existingSecret or issuerRef to enable TLS.
tls:
  # A Secret with the keys tls.crt, tls.key and ca.crt.
  existingSecret: ""
  # A cert-manager issuer that provides ca.crt, such as { name: internal-ca, kind: ClusterIssuer }.
  issuerRef: {}
  # More names for the certificate that the issuer creates.
  extraDnsNames: []

# Decodes Avro, Protobuf and JSON Schema messages for the console, the CLI and HTTP.
schemaRegistry:
  url: ""
  # A Secret with USER:PASSWORD or a bearer token in the key credentials.
  existingSecret: ""
  # A ConfigMap with the registry's CA in the key ca.crt.
  caConfigMap: ""

# Logins with client certificates. They need tls and auth.
clientCertificates:
  # A ConfigMap with the clients' CAs in the key ca.crt.
  caConfigMap: ""
  # The part of a certificate that is its principal: subject, cn or uri.
  principal: subject
  # Whether clients with a password or a token also need a certificate.
  required: false
  # With required, a Secret with tls.crt and tls.key from those CAs. The Job, Prometheus and the CLI in the pods present
  # it, and log in with their passwords. It needs no ACLs.
  existingSecret: ""
  # ACLs by principal, which the users Job adds.
  #   CN=billing,O=Shop Ltd: ["read,write topic orders*"]
  acls: {}

bucket:
  # s3://bucket/prefix. Each installation needs its own prefix.
  url: ""
  # A Secret with variables such as AWS_ACCESS_KEY_ID. For workload identity, use serviceAccount.annotations.
  existingSecret: ""

# Applies only if all volumes are empty.
restore:
  # The id of the cluster to restore. The log of pod 1 lists the backups.
  cluster: ""
  # A time such as 2026-12-20T10:00Z. Default: the latest restore point.
  at: ""
  # To restore an older cluster, the id of the one with the newest backup.
  ignoreNewer: ""
  # Start even if objects of the backup are missing.
  acceptLoss: false

# A Service for each pod, for clients outside Kubernetes. {id} in the host and the annotations is the node id.
external:
  # The advertised host, such as "kafka-{id}.example.com".
  host: ""
  port: 9094
  # LoadBalancer, NodePort, or ClusterIP behind your own TCP gateway.
  type: LoadBalancer
  # The port that a pod advertises with the type NodePort.
  nodePort: "3009{id}"
  annotations: {}
  loadBalancerSourceRanges: []
  # Allows external access without TLS.
  plaintext: false

monitoring:
  # A PodMonitor for the Prometheus Operator.
  podMonitor: false
  # A Secret with the key `password`. The chart creates the user `prometheus` with it.
  existingSecret: ""
  # A PrometheusRule, and a ConfigMap for Grafana's sidecar. Both cover all installations, so enable them once.
  alerts: false
  dashboard: false
  # The labels by which Prometheus selects the PodMonitor and the rule.
  labels: {}

# The Service that clients inside Kubernetes connect to.
service:
  annotations: {}

serviceAccount:
  # If false, the account must exist.
  create: true
  # Default: the full name, or "default" if create is false.
  name: ""
  annotations: {}

networkPolicy:
  # Lets only the nodes reach the Raft port. The client ports stay open.
  enabled: false

podDisruptionBudget:
  # Limits drains to one pod at a time.
  enabled: true

# Default: a rolling update. If you set that type, also set rollingUpdate.partition, or deleted pods can keep old values.
updateStrategy: {}

# Allows ten minutes for crash recovery. A restore has no limit, because the node is live meanwhile.
startupProbe: { periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 120 }
livenessProbe: { periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 6 }
readinessProbe: { periodSeconds: 5, timeoutSeconds: 5 }

# Kubernetes doesn't allow changes to these after the installation. See "Grow the volumes".
persistence:
  size: 100Gi
  storageClass: ""

# A node derives its memory budget from the limit.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 1Gi }

# If the platform chooses the user, as OpenShift does, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  # This profile blocks io_uring, so nodes use slower file I/O. Unconfined allows it.
  seccompProfile: { type: RuntimeDefault }

# Each setting has a variable, as in { name: WALRUS_NUM_PARTITIONS, value: "6" }.
extraEnv: []
extraContainers: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Replaces the default, which is one pod per host.
affinity: {}
