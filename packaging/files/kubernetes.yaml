# A three-node cluster for Kubernetes 1.32 or newer: pods walrus-1 to walrus-3, spread across zones if possible.
# Push the release's image to your registry, and set its name below. Then run:
#   kubectl create secret generic walrus --from-literal=password=$(openssl rand -hex 32)
#   kubectl apply -f kubernetes.yaml
#   kubectl rollout status statefulset/walrus
#   kubectl exec walrus-1 -- walrus cli check
# For details, see docs/operating/kubernetes.md.

# The service for clients inside Kubernetes: walrus:8080.
apiVersion: v1
kind: Service
metadata:
  name: walrus
  labels: { app: walrus }
spec:
  selector: { app: walrus }
  ports:
    - { name: clients, port: 8080 }
---
# A headless service that publishes each pod's DNS name before it is ready, because readiness requires a quorum.
apiVersion: v1
kind: Service
metadata:
  name: walrus-nodes
  labels: { app: walrus }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: walrus }
  ports:
    - { name: clients, port: 8080 }
    - { name: raft, port: 6000 }
---
# Limits host drains and upgrades to one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: walrus
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: walrus }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: walrus
spec:
  serviceName: walrus-nodes
  replicas: 3
  # Pod ordinals start at 1, like node ids.
  ordinals: { start: 1 }
  # After a full outage, no node is ready until a majority is running, so the pods must start in parallel.
  podManagementPolicy: Parallel
  # Time for a node to catch up before a rolling update stops the next one.
  minReadySeconds: 30
  selector:
    matchLabels: { app: walrus }
  template:
    metadata:
      labels: { app: walrus }
    spec:
      # By default, Kubernetes injects service variables such as WALRUS_PORT, which nodes would read as settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Time for a controlled shutdown, in which the node transfers leadership.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        # This profile blocks io_uring, so nodes fall back to slower file I/O. Use Unconfined to allow it.
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: walrus }
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app: walrus }
      containers:
        - name: walrus
          image: localhost/walrus
          args: [serve]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: WALRUS_NODE_ID
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            # The first node bootstraps the cluster. If it loses its volume, it rejoins through the other nodes.
            - name: WALRUS_JOIN
              value: >-
                walrus-1.walrus-nodes.$(POD_NAMESPACE).svc:6000,
                walrus-2.walrus-nodes.$(POD_NAMESPACE).svc:6000,
                walrus-3.walrus-nodes.$(POD_NAMESPACE).svc:6000
            - name: WALRUS_RAFT_ADVERTISE_HOST
              value: $(POD_NAME).walrus-nodes.$(POD_NAMESPACE).svc
            - name: WALRUS_MACHINE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            # With more than three nodes, and Kubernetes 1.35 or newer, this spreads replicas over zones:
            # - name: WALRUS_ZONE
            #   valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: WALRUS_RAFT_HOST, value: 0.0.0.0 }
            - { name: WALRUS_CLIENT_HOST, value: 0.0.0.0 }
            - { name: WALRUS_DATA_DIR, value: /var/lib/walrus }
            - { name: WALRUS_CLUSTER_PASSWORD_FILE, value: /etc/walrus/password }
            # For `walrus cli` in the pod.
            - { name: WALRUS_PASSWORD_FILE, value: /etc/walrus/password }
          ports:
            - { name: clients, containerPort: 8080 }
            - { name: raft, containerPort: 6000 }
          # Allows ten minutes for journal recovery on a node with a large data directory.
          startupProbe:
            httpGet: { path: /live, port: clients }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /live, port: clients }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: clients }
            periodSeconds: 5
            timeoutSeconds: 5
          # The node derives its memory budget from this limit. See docs/operating/memory.md.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/walrus }
            - { name: secret, mountPath: /etc/walrus, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: walrus }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
