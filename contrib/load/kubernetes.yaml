# Runs a load test on several Kubernetes nodes: starts agents, publishes rumors through the first one, prints one report,
# and ends all agents. Needs Kubernetes 1.28 or later, and an image with the program `bruit` and a shell.
#
#   kubectl apply -f kubernetes.yaml
#   kubectl wait --for=condition=complete --timeout=10m job/bruit-load
#   kubectl logs -l batch.kubernetes.io/job-name=bruit-load,batch.kubernetes.io/job-completion-index=0 --tail=-1
#   kubectl delete -f kubernetes.yaml
#
# To change the number of agents, change `parallelism`, `completions` and AGENTS.
---
# Gives each pod a name in DNS. The names must exist before the pods are ready, since the agents join through them.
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
      # With the name of the service, the pod of index 0 is `bruit-load-0.bruit-load`.
      subdomain: bruit-load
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
          env:
            - name: AGENTS
              value: "4"
            - name: LOAD
              value: --rate 1000 --size 64 --duration 30s
            - name: BRUIT_JOIN
              value: bruit-load-0.bruit-load
            - name: BRUIT_CLUSTER
              value: bruit-load
            - name: BRUIT_CONTROL
              value: /run/bruit/agent.sock
          command: ["/bin/sh", "-euc"]
          args:
            - |
              bruit agent 2>"${BRUIT_CONTROL%.sock}.log" &
              agent=$!
              trap 'kill "$agent"; wait "$agent" || true' EXIT
              trap 'exit 143' TERM
              bruit wait --members "$AGENTS" --timeout 2m >/dev/null || { cat "${BRUIT_CONTROL%.sock}.log"; exit 1; }
              if [ "$JOB_COMPLETION_INDEX" = 0 ]; then
                  bruit load --cluster $LOAD
              else
                  # The first agent leaves the cluster after the report.
                  bruit wait --members 1 --state left --timeout 1h >/dev/null
              fi
          ports:
            - name: gossip
              containerPort: 4100
              protocol: UDP
          resources:
            requests:
              cpu: "1"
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
      volumes:
        - name: run
          emptyDir:
            sizeLimit: 16Mi
