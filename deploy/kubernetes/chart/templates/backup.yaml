{{- $name := include "holdfast.name" . }}
{{- $endpoint := printf "%s://%s:8001" (include "holdfast.scheme" .) $name }}
{{- /* Each mode has a folder of its own on the volume, because a backup's folder holds nothing else. */}}
{{- $folder := printf "name: backups, subPath: %s, mountPath: /backups" .Values.backup.mode }}
{{- if and (ne .Values.backup.mode "none") (not .Values.backup.storage.existingClaim) }}
---
# Preferably on other storage than the nodes; for eight times the data.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "backup" "suffix" "-backups") | nindent 2 }}
  {{- if not .Values.standalone }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  {{- end }}
spec:
  {{- include "holdfast.claim" .Values.backup.storage | nindent 2 }}
{{- end }}

{{- if eq .Values.backup.mode "nightly" }}
{{- $pod := dict "root" . "own" .Values.jobs "component" "nightly" "isJob" true }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "backup" "suffix" "-backup") | nindent 2 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          {{- include "holdfast.podMetadata" $pod | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- include "holdfast.pod" $pod | nindent 10 }}
          {{- if not .Values.standalone }}
          affinity:
            podAffinity: # the volume is attached to the machine of the backup pod
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: { app: {{ $name }}-backup }
          {{- end }}
          {{- with include "holdfast.sidecars" $pod }}
          initContainers: {{- indent 12 . }}
          {{- end }}
          containers:
            - name: backup
              {{- include "holdfast.container" $pod | nindent 14 }}
              # Old backups are deleted only after the new one is verified.
              args: [backup, /backups, --keep={{ include "holdfast.intOrString" .Values.backup.keep }}, --timeout=60s, "--endpoints={{ $endpoint }}"]
              resources: {{- toYaml .Values.backup.resources | nindent 16 }}
              {{- if .Values.tls.enabled }}
              env:
                {{- include "holdfast.env" . | nindent 16 }}
              {{- end }}
              volumeMounts:
                - { {{ $folder }} }
                {{- if .Values.tls.enabled }}
                - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
                {{- end }}
                {{- include "holdfast.more" $pod.own.extraVolumeMounts | indent 16 }}
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: {{ include "holdfast.backupClaim" . }} }
            {{- if .Values.tls.enabled }}
            {{- include "holdfast.secrets" (dict "root" . "isServer" false) | nindent 12 }}
            {{- end }}
            {{- include "holdfast.more" $pod.own.extraVolumes | indent 12 }}
{{- end }}

{{- if and (ne .Values.backup.mode "none") (not .Values.standalone) }}
{{- $pod := dict "root" . "own" .Values.backup "component" "backup" "labels" (dict "app" (printf "%s-backup" $name)) "annotations" (dict "kubectl.kubernetes.io/default-container" "reader") }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "backup" "suffix" "-backup") | nindent 2 }}
spec:
  replicas: 1
  strategy: { type: Recreate } # only one process may write to the folder
  selector:
    matchLabels: { app: {{ $name }}-backup }
  template:
    metadata:
      {{- include "holdfast.podMetadata" $pod | nindent 6 }}
    spec:
      {{- include "holdfast.pod" $pod | nindent 6 }}
      affinity:
        podAntiAffinity: # if possible, away from the data that it protects
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ .Values.topologyKey }}
                labelSelector:
                  matchLabels: { app: {{ $name }} }
      shareProcessNamespace: true # as process 1, the reader would ignore SIGTERM
      containers:
        # This container is for `kubectl exec`, and only waits for input that never comes.  So the backup
        # can be read between two nightly Jobs, and while an error keeps the follower from running.
        - name: reader
          {{- include "holdfast.container" $pod | nindent 10 }}
          args: [shell]
          stdin: true
          resources: {{- toYaml .Values.backup.resources | nindent 12 }}
          volumeMounts:
            - { {{ $folder }}, readOnly: true }
            - { name: scratch, mountPath: /var/tmp }
            {{- include "holdfast.more" $pod.own.extraVolumeMounts | indent 12 }}
        {{- if eq .Values.backup.mode "continuous" }}
        - name: follow
          {{- include "holdfast.container" $pod | nindent 10 }}
          args: [backup, /backups, --follow, --keep={{ include "holdfast.intOrString" .Values.backup.keep }}, "--endpoints={{ $endpoint }}"]
          env:
            {{- include "holdfast.env" . | nindent 12 }}
          resources: {{- toYaml .Values.backup.resources | nindent 12 }}
          volumeMounts:
            - { {{ $folder }} }
            - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
            {{- include "holdfast.more" $pod.own.extraVolumeMounts | indent 12 }}
        {{- end }}
        {{- include "holdfast.sidecars" $pod | indent 8 }}
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: {{ include "holdfast.backupClaim" . }} }
        - name: scratch # for one copy of the data; not on the backup's volume, which may be full
          emptyDir: {}
        {{- if eq .Values.backup.mode "continuous" }}
        {{- include "holdfast.secrets" (dict "root" . "isServer" false) | nindent 8 }}
        {{- end }}
        {{- include "holdfast.more" $pod.own.extraVolumes | indent 8 }}
{{- end }}
