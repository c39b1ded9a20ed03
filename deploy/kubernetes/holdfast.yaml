# A cluster of three in Kubernetes, without Helm.  Clients need neither TLS nor a token.  For those,
# and for restores, use the chart: see docs/operations/kubernetes.md.
#
#   holdfast keygen cluster.key
#   kubectl create secret generic holdfast-cluster-key --from-file=cluster.key
#   kubectl apply -f holdfast.yaml
#
# The image is never pulled: build it from the Containerfile and load it on each machine, or name your
# own registry in both places below and remove imagePullPolicy.  The pods meet the "restricted" level.
#
# Clients in the same namespace use http://holdfast:8001.  To grow the cluster, raise `replicas`: new nodes
# join by themselves.  So does a pod that has lost its volume, or that was removed as below.
# To shrink it, first remove the members with the highest numbers, and then lower `replicas`.  (A removed
# pod that still runs stays unready.  If it is restarted, it joins again.)
#
#   kubectl exec holdfast-0 -- holdfast member remove --until-restart holdfast-4 holdfast-3
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: holdfast }
---
# Preferably on other storage than the nodes; for eight times the data.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: holdfast-backups
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/name: holdfast
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 40Gi } }
---
# How the nodes find each other, before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-peers
  labels:
    app: holdfast
    app.kubernetes.io/component: peers
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/name: holdfast
    component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: holdfast }
  ports:
    - { name: raft, port: 9001 }
    - { name: http, port: 8001 }
---
# For clients: any node takes any request.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/name: holdfast
spec:
  selector: { app: holdfast, component: node }
  ports:
    - { name: http, port: 8001 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels:
    app: holdfast
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/name: holdfast
spec:
  serviceName: holdfast-peers
  replicas: 3
  podManagementPolicy: Parallel # a new cluster begins when all of its first nodes run
  selector:
    matchLabels: { app: holdfast, component: node }
  template:
    metadata:
      labels:
        app: holdfast
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: holdfast
        app.kubernetes.io/name: holdfast
        component: node
        holdfast-release: holdfast
      annotations:
        kubectl.kubernetes.io/default-container: holdfast
        prometheus.io/port: "8001"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would begin with HOLDFAST_, like the options
      securityContext:
        fsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30 # on SIGTERM a node hands leadership over first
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
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          args:
            - server
            - --id=$(POD_NAME)
            - --data-dir=/data
            - --raft-addr=$(POD_NAME).holdfast-peers.$(POD_NAMESPACE).svc.cluster.local:9001
            - --http-addr=$(POD_NAME).holdfast-peers.$(POD_NAMESPACE).svc.cluster.local:8001
            - --rejoin
            - --expect=3
            - --min-voters=3
            - "--raft-listen=[::]:9001"
            - "--http-listen=[::]:8001"
            - --discover=dns:holdfast-peers.$(POD_NAMESPACE).svc.cluster.local:9001
            - --cluster-key-file=/etc/holdfast/cluster.key
            - --cluster-key-scope=$(POD_NAMESPACE)
            - --allow-host=holdfast.$(POD_NAMESPACE)
            - --insecure
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # These are for the commands of `kubectl exec`.
            - { name: HOLDFAST_ID, value: $(POD_NAME) }
            - { name: HOLDFAST_DATA_DIR, value: /data }
            - name: HOLDFAST_ENDPOINTS
              value: http://$(POD_NAME).holdfast-peers.$(POD_NAMESPACE).svc.cluster.local:8001
          ports:
            - { name: http, containerPort: 8001 }
            - { name: raft, containerPort: 9001 }
          # A node verifies its files before it opens its port.  A restart would not shorten that, so
          # this probe never gives up.  Once the port is open, /livez passes however long the node waits
          # for the others.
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
            periodSeconds: 2
            # Until DNS has this pod's new address, a second restarted pod could not connect to it.
            # This delay keeps a rolling update or a drain from stopping that second pod too early.
            initialDelaySeconds: 30
          lifecycle:
            preStop: # keep serving until the Service has stopped sending new connections here
              sleep: { seconds: 5 }
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
      volumes:
        - name: tmp # `holdfast import -` keeps a copy of its input here
          emptyDir: { sizeLimit: 1Gi }
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: { name: holdfast-cluster-key }
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: holdfast
          app.kubernetes.io/instance: "holdfast"
          app.kubernetes.io/component: node
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: holdfast-backup
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: holdfast
    app.kubernetes.io/name: holdfast
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels:
            app.kubernetes.io/component: nightly
            app.kubernetes.io/instance: holdfast
            app.kubernetes.io/name: holdfast
            holdfast-release: holdfast
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false # their variables would begin with HOLDFAST_, like the options
          securityContext:
            fsGroup: 1000
            runAsNonRoot: true
            runAsUser: 1000
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: localhost/holdfast:latest
              imagePullPolicy: Never
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              # Old backups are deleted only after the new one is verified.
              args: [backup, /backups, --keep=7, --timeout=60s, "--endpoints=http://holdfast:8001"]
              resources:
                requests:
                  cpu: 100m
                  memory: 256Mi
              volumeMounts:
                - { name: backups, subPath: nightly, mountPath: /backups }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: holdfast-backups }
# Do not edit: scripts/render-manifest makes this file from the chart.  Checksum: d40cf60ef84b1e97
