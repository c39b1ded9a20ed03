{{- $name := include "holdfast.name" . }}
{{- range $component := .Values.witness.enabled | ternary (list "node" "witness") (list "node") }}
{{- $isWitness := eq $component "witness" }}
{{- $own := $isWitness | ternary $.Values.witness $.Values }}
{{- with $ }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}{{ if $isWitness }}-witness{{ end }}
  labels: { app: {{ $name }} }
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ $isWitness | ternary 1 .Values.replicas }}
  podManagementPolicy: Parallel # a new cluster begins when all of its first nodes run
  {{- if $isWitness }}
  # Kubernetes updates two StatefulSets at the same time, which would stop a majority.
  updateStrategy: { type: OnDelete }
  {{- end }}
  selector:
    matchLabels: { app: {{ $name }}, component: {{ $component }} }
  {{- /* The number of replicas must not appear below.  Otherwise scaling would restart all pods. */}}
  template:
    metadata:
      labels: { app: {{ $name }}, component: {{ $component }}, holdfast-release: {{ $name }} }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "{{ .Values.tls.enabled | ternary 8002 8001 }}"
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      {{- with include "holdfast.placement" $own }}{{ trim . | nindent 6 }}{{ end }}
      terminationGracePeriodSeconds: {{ add 25 .Values.drainSeconds }} # on SIGTERM a node hands leadership over first
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ .Values.topologyKey }}
              labelSelector:
                matchLabels: { app: {{ $name }} }
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ .Values.topologyKey }}
                labelSelector:
                  matchLabels: { app: {{ $name }} }
          {{- end }}
      containers:
        - name: holdfast
          {{- include "holdfast.container" . | nindent 10 }}
          args:
            - server
            - --id=$(POD_NAME)
            - --data-dir=/data
            - --raft-addr=$(POD_NAME).{{ include "holdfast.peers" . }}:9001
            - --http-addr=$(POD_NAME).{{ include "holdfast.peers" . }}:8001
            - --rejoin
            {{- if $isWitness }}
            - --witness
            {{- end }}
            {{- if .Values.standalone }}
            - --expect={{ include "holdfast.members" . }}
            - --min-voters={{ include "holdfast.members" . }}
            {{- else }}
            - --config=/etc/holdfast-size/holdfast.conf
            - --bootstrap-marker=/etc/holdfast-marker/created
            {{- end }}
            {{- /* [::] stands for IPv4 and IPv6. */}}
            - "--raft-listen=[::]:9001"
            - "--http-listen=[::]:8001"
            - --discover=dns:{{ include "holdfast.peers" . }}:9001
            - --cluster-key-file=/etc/holdfast/cluster.key
            {{- if .Values.tls.enabled }}
            - --tls-cert=/etc/holdfast/tls.crt
            - --tls-key=/etc/holdfast/tls.key
            - "--http-plain=[::]:8002"
            {{- else }}
            - --allow-host={{ include "holdfast.name" . }}.$(POD_NAMESPACE)
            {{- end }}
            {{- if .Values.auth.enabled }}
            - --auth
            - --root-token-file=/etc/holdfast/root.token
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- include "holdfast.env" . | nindent 12 }}
            # These are for the commands of `kubectl exec`.
            - { name: HOLDFAST_ID, value: $(POD_NAME) }
            - { name: HOLDFAST_DATA_DIR, value: /data }
            - name: HOLDFAST_ENDPOINTS
              value: {{ include "holdfast.scheme" . }}://$(POD_NAME).{{ include "holdfast.peers" . }}:8001
          ports:
            - { name: http, containerPort: 8001 }
            - { name: raft, containerPort: 9001 }
            {{- if .Values.tls.enabled }}
            - { name: monitoring, containerPort: 8002 }
            {{- end }}
          # A node verifies its files before it opens its port.  A restart would not shorten that, so
          # this probe never gives up.  Once the port is open, /livez passes however long the node waits
          # for the others.
          startupProbe:
            httpGet: { path: /livez, port: {{ include "holdfast.monitoringPort" . }} }
            periodSeconds: 2
            failureThreshold: 2147483647
          livenessProbe:
            httpGet: { path: /livez, port: {{ include "holdfast.monitoringPort" . }} }
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            {{- /* A witness serves no clients, so it never passes /readyz. */}}
            httpGet: { path: {{ $isWitness | ternary "/health" "/readyz" }}, port: {{ include "holdfast.monitoringPort" . }} }
            periodSeconds: 2
            # Until DNS has this pod's new address, a second restarted pod could not connect to it.
            # This delay keeps a rolling update or a drain from stopping that second pod too early.
            initialDelaySeconds: {{ .Values.dnsCacheSeconds }}
          lifecycle:
            preStop: # keep serving until the Service has stopped sending new connections here
              sleep: { seconds: {{ .Values.drainSeconds }} }
          resources: {{- toYaml $own.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
            {{- if not .Values.standalone }}
            - { name: size, mountPath: /etc/holdfast-size, readOnly: true }
            - { name: marker, mountPath: /etc/holdfast-marker, readOnly: true }
            {{- end }}
      volumes:
        - name: tmp # `holdfast import -` keeps a copy of its input here
          emptyDir: { sizeLimit: 1Gi }
        {{- include "holdfast.secrets" (dict "root" . "isServer" true) | nindent 8 }}
        {{- if not .Values.standalone }}
        - name: size
          configMap: { name: {{ $name }} }
        - name: marker # see hooks.yaml
          configMap:
            {{- if .Values.createCluster }}
            name: {{ $name }}-created
            optional: true
            {{- else }}
            name: {{ $name }}
            {{- end }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        {{- include "holdfast.claim" $own.storage | nindent 8 }}
{{- end }}
{{- end }}
