# Three nodes of Gyre. docs/operating/kubernetes.md says how to run them.

# For clients: any node takes any request.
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
# For the nodes: a name for each pod that stays when its address changes.
apiVersion: v1
kind: Service
metadata:
  name: gyre-nodes
  labels: { app: gyre }
spec:
  clusterIP: None
  # Nodes must find each other before they can serve.
  publishNotReadyAddresses: true
  selector: { app: gyre }
  ports:
    - { name: gyre, port: 7400 }
---
# With R = W = 2 of N = 3, one node may be away.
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
  # Before you lower this, let the last node leave: gyre leave gyre-3
  replicas: 3
  # After an outage of all nodes, more than half must be up before any is ready. An update still takes one after the other.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: gyre }
  template:
    metadata:
      labels: { app: gyre }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "7401" }
    spec:
      # Otherwise Kubernetes sets variables such as GYRE_SERVICE_HOST, and GYRE_… are settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # The pause below, and 8 s for a graceful stop.
      terminationGracePeriodSeconds: 50
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          # Two replicas on one machine would be lost together.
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
          image: gyre:0.14.0
          command: [/usr/bin/gyre, serve]
          env:
            - name: GYRE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Kubernetes 1.35 and later copy this label from the machine; before, it is empty, and all nodes are in one zone.
            - name: GYRE_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: GYRE_DATA, value: /data }
            - { name: TMPDIR, value: /tmp }
            - { name: GYRE_LISTEN, value: "0.0.0.0:7400" }
            - { name: GYRE_HTTP, value: "0.0.0.0:7401" }
            - { name: GYRE_RESP, value: "0.0.0.0:7402" }
            - { name: GYRE_ADVERTISE, value: "$(GYRE_NAME).gyre-nodes.$(NAMESPACE).svc:7400" }
            # Enough for any number of nodes. Two of them found the cluster, or the first alone if GYRE_REPLICAS is 1.
            - name: GYRE_SEED
              value: "gyre-0.gyre-nodes.$(NAMESPACE).svc:7400,gyre-1.gyre-nodes.$(NAMESPACE).svc:7400,gyre-2.gyre-nodes.$(NAMESPACE).svc:7400"
          ports:
            - { name: gyre, containerPort: 7400 }
            - { name: http, containerPort: 7401 }
            - { name: redis, containerPort: 7402 }
          # Opening a large store and waiting for a seed take their time; nothing is won by a restart.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 1800
          # Says only that the process lives. A node that rebuilds its disk or waits for the others passes.
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            # New clients are sent elsewhere meanwhile, and the node that was restarted before gets the writes that it missed. minReadySeconds
            # would not do: before Kubernetes 1.34, updates ignore it with the policy Parallel. The node stays a member.
            preStop: { sleep: { seconds: 30 } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            # No limit of CPU time: a node that is held up looks dead to the others.
            limits: { memory: 2Gi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes:
        # The root file system is read-only, and gyre import keeps a snapshot in TMPDIR.
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
