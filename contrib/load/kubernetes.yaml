# Runs a load test on several Kubernetes nodes: starts agents, publishes rumors through the first one, prints one report,
# and ends all agents. It needs the Secret `bruit-load-key`. docs/load.md has the commands.
#
# To change the number of agents, change `parallelism`, `completions` and `--agents`.
---
# The agents join through the name of this service, which stands for all pods, whether they are ready or not.
apiVersion: v1
kind: Service
metadata:
  name: bruit-load
  labels:
    app.kubernetes.io/name: bruit-load
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: bruit-load
  ports:
    - name: gossip
      port: 4100
      protocol: UDP
---
apiVersion: batch/v1
kind: Job
metadata:
  name: bruit-load
  labels:
    app.kubernetes.io/name: bruit-load
spec:
  # The pods have the host names bruit-load-0, bruit-load-1 and so on, and the agents are named after them.
  completionMode: Indexed
  completions: 4
  parallelism: 4
  # The agents need each other, so one that fails ends the job.
  backoffLimit: 0
  activeDeadlineSeconds: 600
  template:
    metadata:
      labels:
        app.kubernetes.io/name: bruit-load
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 5
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: bruit-load
      containers:
        - name: agent
          # An image that you have built and loaded on each node. Docker Hub's image of this name would be a stranger's.
          # For a registry of your own, change both lines.
          image: bruit:latest
          imagePullPolicy: Never
          args: [load, --cluster, --agents, "4", --rate, "1000", --size, "64", --duration, 30s]
          env:
            - name: BRUIT_JOIN
              value: bruit-load
            # The name exists only after a pod has started, and the cluster's resolver keeps "no such name" for 30 s.
            - name: BRUIT_JOIN_DELAY
              value: 2s
            - name: BRUIT_CLUSTER
              value: bruit-load
            - name: BRUIT_CONTROL
              value: /run/bruit/bruit.sock
            - name: BRUIT_DATA_DIR
              value: /var/lib/bruit/data
            - name: BRUIT_KEY_FILE
              value: /etc/bruit/bruit.key
          ports:
            - name: gossip
              containerPort: 4100
              protocol: UDP
          resources:
            requests:
              # Enough for the rate above. For higher ones, request up to a whole core, or other pods distort the ages.
              cpu: 100m
              memory: 128Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: run
              mountPath: /run/bruit
            - name: data
              mountPath: /var/lib/bruit
            - name: key
              mountPath: /etc/bruit
              readOnly: true
      volumes:
        - name: run
          emptyDir:
            sizeLimit: 16Mi
        - name: data
          emptyDir:
            sizeLimit: 64Mi
        - name: key
          secret:
            secretName: bruit-load-key
            defaultMode: 0400
