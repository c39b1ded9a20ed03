# A cluster of three in Kubernetes:
#
#   holdfast keygen cluster.key
#   kubectl create secret generic holdfast-cluster-key --from-file=cluster.key
#   kubectl apply -f holdfast.yaml
#
# The image is never pulled: build it from the Containerfile and load it on each machine, or name your
# own registry in both places below and remove imagePullPolicy.  The pods meet the "restricted" level.
#
# Clients in the same namespace use http://holdfast:8001.  To grow the cluster, raise `replicas`: new nodes
# join by themselves.  So does a pod that has lost its volume, or that was removed earlier.
# To shrink it, lower `replicas` by one, and then remove that member.  (A removed pod that still
# runs stays unready.  If it is restarted, it joins again.)
#
#   kubectl exec holdfast-0 -- holdfast member remove holdfast-3
apiVersion: v1
kind: Service
metadata:
  name: holdfast-peers # how the nodes find each other, before any of them is ready
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: holdfast }
  ports:
    - { name: raft, port: 9001 }
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast # for clients: any node takes any request
spec:
  selector: { app: holdfast }
  ports:
    - { name: http, port: 8001 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: holdfast }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
spec:
  serviceName: holdfast-peers
  replicas: 3
  podManagementPolicy: Parallel # a new cluster begins when all of its first nodes run
  selector:
    matchLabels: { app: holdfast }
  template:
    metadata:
      labels: { app: holdfast }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8001"
    spec:
      terminationGracePeriodSeconds: 30 # on SIGTERM a node hands leadership over first
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: holdfast }
      containers:
        - name: holdfast
          image: localhost/holdfast:latest
          imagePullPolicy: Never
          args:
            - server
            - --id=$(POD_NAME)
            - --raft-addr=$(POD_NAME).holdfast-peers.$(POD_NAMESPACE).svc.cluster.local:9001
            - --raft-listen=0.0.0.0:9001
            - --http-addr=$(POD_NAME).holdfast-peers.$(POD_NAMESPACE).svc.cluster.local:8001
            - --http-listen=0.0.0.0:8001
            - --allow-host=holdfast.$(POD_NAMESPACE)
            - --discover=dns:holdfast-peers.$(POD_NAMESPACE).svc.cluster.local:9001
            - --expect=3
            - --rejoin
            - --cluster-key-file=/etc/holdfast/cluster.key
            - --data-dir=/data
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          ports:
            - { name: http, containerPort: 8001 }
            - { name: raft, containerPort: 9001 }
          # A node waits for its DNS name, and verifies its files, before it opens its port.  A restart
          # would shorten neither, so this probe never gives up.  Once the port is open, /livez
          # passes however long the node waits for the others.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 2147483647
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
          resources:
            requests: { cpu: 500m, memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: key, mountPath: /etc/holdfast, readOnly: true }
      volumes:
        - name: key
          secret: { secretName: holdfast-cluster-key, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: holdfast-backups # preferably on other storage than the nodes; for eight times the data
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 40Gi } }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: holdfast-backup
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            fsGroup: 1000
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: localhost/holdfast:latest
              imagePullPolicy: Never
              # Old backups are deleted only after the new one is verified.
              args: [backup, /backups, --keep=7, --timeout=60s, "--endpoints=http://holdfast:8001"]
              resources:
                requests: { cpu: 100m, memory: 256Mi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: holdfast-backups }
