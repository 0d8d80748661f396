# A three-node Gyre cluster. See docs/operating/kubernetes.md for instructions.
# The pods start only if you also add one of the components "secure" and "open".

# Service for clients. Any node accepts any request.
apiVersion: v1
kind: Service
metadata:
  name: gyre
  labels: { app: gyre }
spec:
  selector: { app: gyre }
  ports:
    - { name: gyre, port: 7400 }
    - { name: http, port: 7401 }
    - { name: redis, port: 6379, targetPort: redis }
---
# Headless service for the nodes. It gives each pod a DNS name that stays the same when its IP address changes.
apiVersion: v1
kind: Service
metadata:
  name: gyre-nodes
  labels: { app: gyre }
spec:
  clusterIP: None
  # Nodes must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: { app: gyre }
  ports:
    - { name: gyre, port: 7400 }
---
# With N = 3 and R = W = 2, the cluster tolerates one unavailable node.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gyre
  labels: { app: gyre }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: gyre }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gyre
  labels: { app: gyre }
spec:
  serviceName: gyre-nodes
  # Before scaling down, make the highest-numbered node leave the cluster, for example: gyre leave gyre-3
  replicas: 3
  # After a full outage, no node is ready until more than half are running, so the pods must start in parallel.
  # Rolling updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: gyre }
  template:
    metadata:
      labels: { app: gyre }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "7401" }
    spec:
      # Service links would set variables such as GYRE_SERVICE_HOST, and Gyre uses the GYRE_ prefix for its settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # The preStop hook below waits for up to 59 minutes, which leaves time for a graceful shutdown.
      terminationGracePeriodSeconds: 3600
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          # Run at most one node per machine, so that a machine failure affects only one replica of each key.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: gyre }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: gyre }
      containers:
        - name: gyre
          image: gyre:0.27.0
          command: [/usr/bin/gyre, serve]
          env:
            - name: GYRE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Kubernetes 1.35 and later copy this label from the Kubernetes node to the pod. In earlier versions it is
            # empty, so all Gyre nodes are in the same zone.
            - name: GYRE_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: GYRE_DATA, value: /data }
            - { name: TMPDIR, value: /tmp }
            - { name: GYRE_LISTEN, value: "0.0.0.0:7400" }
            - { name: GYRE_HTTP, value: "0.0.0.0:7401" }
            - { name: GYRE_RESP, value: "0.0.0.0:7402" }
            - { name: GYRE_ADVERTISE, value: "$(GYRE_NAME).gyre-nodes.$(NAMESPACE).svc:7400" }
            # These seeds are enough for a cluster of any size. The cluster forms when two of them are running or,
            # if GYRE_REPLICAS is 1, when the first one is running.
            - name: GYRE_SEED
              value: "gyre-0.gyre-nodes.$(NAMESPACE).svc:7400,gyre-1.gyre-nodes.$(NAMESPACE).svc:7400,gyre-2.gyre-nodes.$(NAMESPACE).svc:7400"
          ports:
            - { name: gyre, containerPort: 7400 }
            - { name: http, containerPort: 7401 }
            - { name: redis, containerPort: 7402 }
          # Opening a large store or waiting for a seed can take a long time, and a restart would not help.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 1800
            terminationGracePeriodSeconds: 50
          # Checks only that the process is alive. It also passes while a node rebuilds its data or waits for other nodes.
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            # A node that hangs must not wait for its turn.
            terminationGracePeriodSeconds: 50
          # A degraded node fails only this probe, because a restart does not repair a disk or a network. So does
          # a node that has lost its volume or is leaving, so that the disruption budget does not count it as a replica.
          readinessProbe:
            httpGet: { path: "/readyz?replica", port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            # The hook waits for 30 seconds, in which new clients are routed to other pods and the previously restarted
            # node receives the writes that it missed. It then waits until the node can stop without making requests
            # fail. This holds up a rollout, because Kubernetes replaces Parallel pods even while another one is down.
            preStop: { exec: { command: [/usr/bin/gyre, can-stop, --wait] } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            # There is no CPU limit, because other nodes can mistake a throttled node for a dead one.
            limits: { memory: 2Gi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes:
        # The root file system is read-only, and 'gyre import' stores a snapshot in TMPDIR. The kubelet evicts pods
        # if the machine's disk fills up, so mount another volume if the snapshot might not fit.
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
