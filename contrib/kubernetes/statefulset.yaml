# A cluster of three agents. Each has the name of its pod, and keeps it and its data folder when it is restarted.
#
#   bruit keygen bruit.key && kubectl create secret generic bruit-key --from-file=bruit.key
#   kubectl apply -f statefulset.yaml
#   kubectl exec bruit-0 -- /bruit members
#   kubectl port-forward bruit-0 9464        # then open http://127.0.0.1:9464/
#
# docs/kubernetes.md says how to upgrade and resize it, and how to replace its key.
---
# Other agents may have to join before any is ready, so the name of the service stands for all pods at any time.
apiVersion: v1
kind: Service
metadata:
  name: bruit
  labels: &labels
    app.kubernetes.io/name: bruit
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: gossip
      port: 4100
      protocol: UDP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: bruit
spec:
  maxUnavailable: 1
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: bruit
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: bruit
spec:
  serviceName: bruit
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: bruit
  template:
    metadata:
      labels: *labels
    spec:
      # More than the leave delay, the leave timeout (3 s) and the wait for the disk (10 s) together.
      terminationGracePeriodSeconds: 20
      automountServiceAccountToken: false
      # Variables such as BRUIT_PORT, which Kubernetes would set, are no settings of the agent.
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
            matchLabels: *labels
      containers:
        - name: agent
          # An image that you have built and loaded on each node. Docker Hub's image of this name would be a stranger's.
          # For a registry of your own, change both lines.
          image: bruit:latest
          imagePullPolicy: Never
          # The probes come from outside the pod. With `--http-local-page`, other pods get only them and the metrics.
          args: [agent, --join, bruit, --http, "0.0.0.0:9464", --http-local-page, --leave-delay, 5s]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # The cluster's label. If agents with another label are running, see "Upgrade" in docs/kubernetes.md.
            - name: BRUIT_CLUSTER
              value: bruit.$(POD_NAMESPACE)
            # The name of the service exists only after a pod has started, and the cluster's resolver keeps "no such name"
            # for 30 s.
            - name: BRUIT_JOIN_DELAY
              value: 2s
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
            - name: http
              containerPort: 9464
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 1
            failureThreshold: 10
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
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
          emptyDir: {}
        - name: key
          secret:
            secretName: bruit-key
            defaultMode: 0400
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 1Gi
