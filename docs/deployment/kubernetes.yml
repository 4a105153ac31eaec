# Three voters, and workers that follow the work: kubectl apply --filename kubernetes.yml
# ../cluster/start.md#kubernetes says what to adapt, and how to operate them.
#
# The pods run users' code, so they get no token for the API of Kubernetes and meet the Pod Security level `restricted`.
# Service links are off, since a node would take their POLARIS_* variables for settings.
apiVersion: v1
kind: Service
metadata:
  name: polaris
spec:
  # Names of the pods, such as polaris-0.polaris. The nodes need them before they are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: polaris }
  ports: [{ name: http, port: 7070 }]
---
# For clients: only nodes that can serve.
apiVersion: v1
kind: Service
metadata:
  name: polaris-http
spec:
  selector: { app: polaris }
  ports: [{ name: http, port: 7070 }]
---
# One voter at a time may be stopped for maintenance.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: polaris
spec:
  maxUnavailable: 1
  # Without a leader no voter is ready, and the default policy would then refuse every eviction.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: polaris }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: polaris
spec:
  serviceName: polaris
  replicas: 3
  # The voters form the cluster together, so none may wait for another to be ready.
  podManagementPolicy: Parallel
  # A replaced voter is ready at once, but cluster DNS may serve its old address for 30 s. A rollout waits that out.
  minReadySeconds: 35
  selector:
    matchLabels: { app: polaris }
  template:
    metadata:
      labels: { app: polaris }
    spec:
      # The preStop hook, and 30 s for the stop.
      terminationGracePeriodSeconds: 65
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: polaris }
      containers:
        - name: node
          image: localhost/polaris:0.8.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          ports: [{ name: http, containerPort: 7070 }]
          # The voters in POLARIS_PEERS found the cluster, and further replicas join it. A node accepts only one of the two.
          command:
            - sh
            - -c
            - |
              case ",$POLARIS_PEERS" in
                *",$POLARIS_ID="*) unset POLARIS_JOIN ;;
                *) unset POLARIS_PEERS ;;
              esac
              exec tini -- polaris node
          # Evictions ignore minReadySeconds, so a voter stays until DNS has the address of the one replaced before it.
          lifecycle:
            preStop:
              exec: { command: [sleep, "35"] }
          env:
            - name: POLARIS_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: POLARIS_ADVERTISE, value: "$(POLARIS_ID).polaris:7070" }
            - name: POLARIS_PEERS
              value: polaris-0=polaris-0.polaris:7070,polaris-1=polaris-1.polaris:7070,polaris-2=polaris-2.polaris:7070
            - { name: POLARIS_JOIN, value: "polaris-0.polaris:7070,polaris-1.polaris:7070,polaris-2.polaris:7070" }
            - name: NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            # The buttons of the web page work under these host names. Add that of your Ingress.
            - name: POLARIS_ALLOWED_HOSTS
              value: polaris-http,polaris-http.$(NAMESPACE),polaris-http.$(NAMESPACE).svc,polaris-http.$(NAMESPACE).svc.cluster.local
            # The workers below run the tasks.
            - { name: POLARIS_SLOTS, value: "0" }
            # Any pod that reaches the port can run programs: protect it with network-policy.yml.
            - { name: POLARIS_INSECURE, value: "true" }
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            # A query may take 2 GiB, and a Master 1 GiB. A CPU limit would delay heartbeats.
            limits: { memory: 4Gi }
          # A voter reads its snapshot and its log before it listens.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
---
# Nodes that only run tasks; their disks may be lost.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: polaris-workers
spec:
  selector:
    matchLabels: { app: polaris-workers }
  template:
    metadata:
      labels: { app: polaris-workers }
    spec:
      # POLARIS_DRAIN_MS, plus 30 s for the stop. The pod ends as soon as its rows have.
      # The Cluster Autoscaler allows only 600 s, unless you raise its --max-graceful-termination-sec.
      terminationGracePeriodSeconds: 3600
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: node
          image: localhost/polaris:0.8.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          ports: [{ name: http, containerPort: 7070 }]
          env:
            - name: POLARIS_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - { name: POLARIS_ADVERTISE, value: "$(POD_IP):7070" }
            - { name: POLARIS_ROLE, value: worker }
            # The time of the longest row. By default, a worker that is scaled away waits only 5 s for its rows.
            - { name: POLARIS_DRAIN_MS, value: "3570000" }
            - { name: POLARIS_JOIN, value: "polaris-0.polaris:7070,polaris-1.polaris:7070,polaris-2.polaris:7070" }
            - { name: POLARIS_INSECURE, value: "true" }
          resources:
            requests: { cpu: "1", memory: 1Gi }
            # The CPU limit is the number of slots. A job may take 1 GiB, and its partitions 3 GiB.
            limits: { cpu: "1", memory: 5Gi }
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A rollout goes on only when the new workers have found the leader.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
          volumeMounts: [{ name: data, mountPath: /data }]
      volumes: [{ name: data, emptyDir: {} }]
---
# Prometheus has the metric, and an adapter gives it to Kubernetes under the same name.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: polaris-workers
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: polaris-workers }
  minReplicas: 1
  maxReplicas: 20
  metrics:
    - type: External
      external:
        metric: { name: polaris_workers_wanted }
        target: { type: AverageValue, averageValue: "1" }
