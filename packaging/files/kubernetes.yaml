# A cluster of three nodes for Kubernetes 1.32 or newer: pods walrus-1 to walrus-3, one per zone where there are zones.
# Build the image with the Dockerfile in this folder, push it, and write its name below. Then run:
#   kubectl create secret generic walrus --from-literal=password=$(openssl rand -hex 32)
#   kubectl apply -f kubernetes.yaml
#   kubectl rollout status statefulset/walrus
#   kubectl exec walrus-1 -- walrus cli check
# OPERATIONS.md, "Kubernetes", has the rest.

# What programs in Kubernetes connect to: walrus:8080.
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
# Gives each node a name of its own, also before it is ready: nodes must reach each other first.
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
# Drains and upgrades of machines stop one node at a time.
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
  # Pods count from 1, as nodes do.
  ordinals: { start: 1 }
  # After a power cut no node is ready before a majority runs, so they must start together.
  podManagementPolicy: Parallel
  # Time to catch up before an upgrade stops the next node.
  minReadySeconds: 30
  selector:
    matchLabels: { app: walrus }
  template:
    metadata:
      labels: { app: walrus }
    spec:
      # Otherwise Kubernetes sets variables like WALRUS_PORT for its services, and nodes take them for settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # The node hands over what it leads before it ends.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        # It forbids io_uring, so nodes use plain file calls, which are slower. Unconfined allows it.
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
          image: walrus
          args: [serve]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: WALRUS_NODE_ID
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            # The first one makes the cluster. If it ever loses its volume, it finds the cluster at the others.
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
            - { name: WALRUS_PASSWORD_FILE, value: /etc/walrus/password }
          ports:
            - { name: clients, containerPort: 8080 }
            - { name: raft, containerPort: 6000 }
          # A node with much data reads its journal first. It has ten minutes for that.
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
          # The node takes its memory budget from this limit. See "Memory" in OPERATIONS.md.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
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
