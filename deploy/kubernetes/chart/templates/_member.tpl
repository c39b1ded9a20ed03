{{/*
The pod of a node or of the witness.  Takes `root`, `own` and `component`.
The number of replicas must not appear here.  Otherwise scaling would restart all pods.
*/}}
{{- define "holdfast.memberPod" -}}
{{- $name := include "holdfast.name" .root }}
{{- $isWitness := eq .component "witness" }}
{{- with .root }}
{{- $labels := dict "app" $name "component" $.component }}
{{- $annotations := dict "kubectl.kubernetes.io/default-container" "holdfast" "prometheus.io/scrape" "true" "prometheus.io/port" (.Values.tls.enabled | ternary "8002" "8001") -}}
metadata:
  {{- include "holdfast.podMetadata" (dict "root" . "own" $.own "component" $.component "labels" $labels "annotations" $annotations) | nindent 2 }}
spec:
  {{- include "holdfast.pod" $ | nindent 2 }}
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
      {{- include "holdfast.container" $ | nindent 6 }}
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
        - --config=/etc/holdfast-config/holdfast.conf
        - --bootstrap-marker=/etc/holdfast-config/created
        {{- end }}
        {{- /* [::] stands for IPv4 and IPv6. */}}
        - "--raft-listen=[::]:9001"
        - "--http-listen=[::]:8001"
        - --discover=dns:{{ include "holdfast.peers" . }}:9001
        - --cluster-key-file=/etc/holdfast/cluster.key
        {{- /* A copy of this namespace has the same key and data, and must not reach these pods. */}}
        - --cluster-key-scope=$(POD_NAMESPACE)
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
        {{- else }}
        - --insecure
        {{- end }}
        {{- range .Values.extraArgs }}
        - {{ . | quote }}
        {{- end }}
      env:
        - name: POD_NAME
          valueFrom: { fieldRef: { fieldPath: metadata.name } }
        {{- include "holdfast.env" . | nindent 8 }}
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
      resources: {{- toYaml $.own.resources | nindent 8 }}
      volumeMounts:
        - { name: data, mountPath: /data }
        - { name: tmp, mountPath: /tmp }
        - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
        {{- if not .Values.standalone }}
        - { name: config, mountPath: /etc/holdfast-config, readOnly: true }
        {{- end }}
        {{- include "holdfast.more" $.own.extraVolumeMounts | indent 8 }}
    {{- include "holdfast.sidecars" $ | indent 4 }}
  volumes:
    - name: tmp # `holdfast import -` keeps a copy of its input here
      emptyDir: { sizeLimit: 1Gi }
    {{- include "holdfast.secrets" (dict "root" . "isServer" true) | nindent 4 }}
    {{- if not .Values.standalone }}
    - name: config
      projected:
        sources:
          - configMap: { name: {{ $name }}-created, optional: true } # see hooks.yaml
          - configMap: { name: {{ $name }} }
    {{- end }}
    {{- include "holdfast.more" $.own.extraVolumes | indent 4 }}
{{- end }}
{{- end }}
