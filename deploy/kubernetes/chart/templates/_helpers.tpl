{{/* The name of the StatefulSet and of the clients' Service, and the prefix of all other names. */}}
{{- define "holdfast.name" -}}
{{- contains "holdfast" .Release.Name | ternary .Release.Name (printf "%s-holdfast" .Release.Name) -}}
{{- end }}

{{/* The DNS suffix of a Service.  The kubelet fills in the namespace, so the plain manifest fits any. */}}
{{- define "holdfast.domain" -}}
$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS name that lists all members.  A member's own name is its pod's name, a dot, and this. */}}
{{- define "holdfast.peers" -}}
{{ include "holdfast.name" . }}-peers.{{ include "holdfast.domain" . }}
{{- end }}

{{- define "holdfast.scheme" -}}
{{ .Values.tls.enabled | ternary "https" "http" }}
{{- end }}

{{/* The number of members: the nodes with data, and the witness. */}}
{{- define "holdfast.members" -}}
{{ add .Values.replicas (.Values.witness.enabled | ternary 1 0) }}
{{- end }}

{{/* With TLS, probes and metrics have a plain port of their own, which needs no token. */}}
{{- define "holdfast.monitoringPort" -}}
{{ .Values.tls.enabled | ternary "monitoring" "http" }}
{{- end }}

{{- define "holdfast.clusterKeySecret" -}}
{{ .Values.clusterKey.existingSecret | default (printf "%s-cluster-key" (include "holdfast.name" .)) }}
{{- end }}
{{- define "holdfast.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "holdfast.name" .)) }}
{{- end }}
{{- define "holdfast.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-root-token" (include "holdfast.name" .)) }}
{{- end }}
{{- define "holdfast.backupClaim" -}}
{{ .Values.backup.storage.existingClaim | default (printf "%s-backups" (include "holdfast.name" .)) }}
{{- end }}

{{/* The settings that all pods share.  They meet the "restricted" level of pod security. */}}
{{- define "holdfast.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # their variables would begin with HOLDFAST_, like the options
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  fsGroup: 1000
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- end }}

{{/* Takes a part of the values that has nodeSelector and tolerations. */}}
{{- define "holdfast.placement" -}}
{{- with .nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "holdfast.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The variables of each container.  With them, `kubectl exec POD -- holdfast status` needs no flags. */}}
{{- define "holdfast.env" -}}
- name: POD_NAMESPACE
  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
{{- if .Values.tls.enabled }}
- { name: HOLDFAST_CACERT, value: /etc/holdfast/ca.crt }
{{- end }}
{{- if .Values.auth.enabled }}
- { name: HOLDFAST_TOKEN_FILE, value: /etc/holdfast/root.token }
{{- end }}
{{- end }}

{{/* The volume for /etc/holdfast.  Takes `root`, and `isServer`: a client gets no private keys. */}}
{{- define "holdfast.secrets" -}}
- name: secrets
  projected:
    defaultMode: 0440
    sources:
      {{- if .isServer }}
      - secret: { name: {{ include "holdfast.clusterKeySecret" .root }} }
      {{- end }}
      {{- if .root.Values.tls.enabled }}
      - secret:
          name: {{ include "holdfast.tlsSecret" .root }}
          items:
            - { key: ca.crt, path: ca.crt }
            {{- if .isServer }}
            - { key: tls.crt, path: tls.crt }
            - { key: tls.key, path: tls.key }
            {{- end }}
      {{- end }}
      {{- if .root.Values.auth.enabled }}
      - secret: { name: {{ include "holdfast.authSecret" .root }} }
      {{- end }}
{{- end }}

{{/* The spec of a PersistentVolumeClaim.  Takes a `storage` of the values. */}}
{{- define "holdfast.claim" -}}
accessModes: [ReadWriteOnce]
resources: { requests: { storage: {{ .size }} } }
{{- with .className }}
storageClassName: {{ . | quote }}
{{- end }}
{{- end }}

{{/* The first line of the marker file, which a waiting node writes to its log. */}}
{{- define "holdfast.lossAdvice" -}}
restore the backup with holdfast restore --running, as in docs/operations/kubernetes-restore.md; or, to begin again without any data, run:
{{- if .Values.createCluster }} kubectl -n {{ .Release.Namespace }} delete configmap {{ include "holdfast.name" . }}-created
{{- else }} helm upgrade with --set createCluster=true
{{- end }}
{{- end }}
