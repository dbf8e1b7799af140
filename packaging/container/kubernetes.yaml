# Three nodes.  Set the image below, and create the password first:
#   kubectl create secret generic mgrepl --from-file=password=FILE
apiVersion: v1
kind: Service
metadata:
  name: mgrepl-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # nodes must find each other to become ready
  selector: {app.kubernetes.io/name: mgrepl}
  ports:
    - {name: replication, port: 5701}
---
apiVersion: v1
kind: Service
metadata:
  name: mgrepl
spec:
  selector: {app.kubernetes.io/name: mgrepl}
  ports:
    - {name: postgres, port: 5432}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mgrepl
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: mgrepl}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mgrepl
spec:
  serviceName: mgrepl-nodes
  replicas: 3
  podManagementPolicy: Parallel  # no pod becomes ready without a majority
  selector:
    matchLabels: {app.kubernetes.io/name: mgrepl}
  template:
    metadata:
      labels: {app.kubernetes.io/name: mgrepl}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext: {runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: mgrepl}
      containers:
        - name: postgres
          image: mgrepl:1.5
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - name: MGREPL_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: MGREPL_NODE_HOST
              value: $(MGREPL_NODE_NAME).mgrepl-nodes
            - name: MGREPL_PEERS
              value: mgrepl-0.mgrepl-nodes,mgrepl-1.mgrepl-nodes,mgrepl-2.mgrepl-nodes
            - name: POSTGRES_DB
              value: app
            - name: POSTGRES_PASSWORD
              valueFrom: {secretKeyRef: {name: mgrepl, key: password}}
          ports:
            - {name: postgres, containerPort: 5432}
            - {name: replication, containerPort: 5701}
            - {name: http, containerPort: 5780}
          lifecycle:
            preStop:
              exec:
                command: [mgrepl-entrypoint, drain]
          # Allows a day for the first copy, or for crash recovery.
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 5
            failureThreshold: 17280
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            failureThreshold: 2
          # Not /health: a restart does not help a node that has no majority.  Exit code 1 of
          # pg_isready means that the server is starting or recovering.
          livenessProbe:
            exec:
              command: [sh, -c, "pg_isready -q -t 8; test $? -le 1"]
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 30
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: shm, mountPath: /dev/shm}
      volumes:
        - name: shm
          emptyDir: {medium: Memory}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
