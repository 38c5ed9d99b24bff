# One agent on each host, under the name of the host. Programs of root on the host ask it at
# /run/bruit/bruit.sock. The pods use the network and two folders of the host, so their namespace must allow the Pod
# Security level `privileged`.
#
#   bruit keygen hosts.key && kubectl create secret generic bruit-hosts-key --from-file=bruit.key=hosts.key
#   kubectl apply -f daemonset.yaml
---
apiVersion: v1
kind: Service
metadata:
  name: bruit-hosts
  labels: &labels
    app.kubernetes.io/name: bruit-hosts
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: gossip
      port: 4100
      protocol: UDP
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: bruit-hosts
spec:
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: bruit-hosts
  template:
    metadata:
      labels: *labels
    spec:
      # The agents reach each other at the addresses of the hosts, on UDP port 4100.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # More than the wait for the disk (10 s).
      terminationGracePeriodSeconds: 15
      automountServiceAccountToken: false
      # Variables such as BRUIT_HOSTS_PORT, which Kubernetes would set, are no settings of the agent.
      enableServiceLinks: false
      tolerations:
        - operator: Exists
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: agent
          # An image that you have built and loaded on each node. Docker Hub's image of this name would be a stranger's.
          # For a registry of your own, change both lines.
          image: bruit:latest
          imagePullPolicy: Never
          # The probes ask from the host itself. `--leave-on-term=false`: a restart shall not look like a departure.
          args: [agent, --join, bruit-hosts, --http, "127.0.0.1:9464", --leave-on-term=false]
          env:
            - name: BRUIT_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # The cluster's label. If agents with another label are running, see "Change the label" in docs/changes.md.
            - name: BRUIT_CLUSTER
              value: bruit-hosts.$(POD_NAMESPACE)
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
          livenessProbe:
            httpGet:
              host: 127.0.0.1
              path: /healthz
              port: 9464
            periodSeconds: 10
          readinessProbe:
            httpGet:
              host: 127.0.0.1
              path: /readyz
              port: 9464
            periodSeconds: 5
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 128Mi
          # The folders of the socket and the data belong to root on the host. Without capabilities, root can do no more
          # than write there.
          securityContext:
            runAsUser: 0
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
          hostPath:
            path: /run/bruit
            type: DirectoryOrCreate
        - name: data
          hostPath:
            path: /var/lib/bruit-hosts
            type: DirectoryOrCreate
        - name: key
          secret:
            secretName: bruit-hosts-key
            defaultMode: 0400
