{{- /* A Job that runs one command of the client.  Takes `root`, `name`, `hooks`, `limits`, `endpoints` and `args`. */ -}}
{{- define "holdfast.hook" -}}
{{- $pod := dict "root" .root "own" .root.Values.jobs "component" .name "isJob" true -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "holdfast.metadata" (dict "root" .root "component" .name "suffix" (printf "-%s" .name)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ .hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- toYaml .limits | nindent 2 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" $pod | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "holdfast.pod" $pod | nindent 6 }}
      {{- with include "holdfast.sidecars" $pod }}
      initContainers: {{- indent 8 . }}
      {{- end }}
      containers:
        - name: holdfast
          {{- include "holdfast.container" $pod | nindent 10 }}
          args: {{ toJson .args }}
          env:
            {{- include "holdfast.env" .root | nindent 12 }}
            - { name: HOLDFAST_ENDPOINTS, value: {{ join "," .endpoints | quote }} }
          resources: {{- toYaml $pod.own.resources | nindent 12 }}
          volumeMounts:
            - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
            {{- include "holdfast.more" $pod.own.extraVolumeMounts | indent 12 }}
      volumes:
        {{- include "holdfast.secrets" (dict "root" .root "isServer" false) | nindent 8 }}
        {{- include "holdfast.more" $pod.own.extraVolumes | indent 8 }}
{{- end }}

{{- if not .Values.standalone }}
{{- $name := include "holdfast.name" . }}
{{- $endpoints := list }}
{{- range until (int .Values.replicas) }}
  {{- $endpoints = append $endpoints (printf "%s://%s-%d.%s:8001" (include "holdfast.scheme" $) $name . (include "holdfast.peers" $)) }}
{{- end }}

{{- /*
Shrinking.  A pod that receives SIGTERM cannot know whether it will return.  So pods never leave the
cluster by themselves, and a rolling update or a drain changes no membership.  Instead, this Job
removes the members that the new values lack, before Kubernetes stops their pods.  The cluster
refuses a removal that would cost its quorum, and the upgrade then fails without stopping a pod.
The deadline keeps a Job that cannot start from removing members after Helm has given up.
*/}}
{{- if include "holdfast.shrinks" . }}
{{- $remove := list "member" "remove" "--until-restart" "--if-present" "--timeout=20s" }}
{{- if not .Values.witness.enabled }}
  {{- $remove = append $remove (printf "%s-witness-0" $name) }}
{{- end }}
{{- /* A cluster has at most seven voters, so the highest pod has the number 6. */}}
{{- range untilStep 6 (sub .Values.replicas 1 | int) -1 }}
  {{- $remove = append $remove (printf "%s-%d" $name .) }}
{{- end }}
---
{{ include "holdfast.hook" (dict "root" . "name" "shrink" "hooks" "pre-upgrade" "limits" (dict "backoffLimit" 1 "activeDeadlineSeconds" 180) "endpoints" $endpoints "args" $remove) }}
{{- end }}

{{- /*
The marker.  Empty volumes look the same at the first install and after a disaster.  So once the
cluster works, a ConfigMap records that it has existed.  The pods see it as their --bootstrap-marker,
and never create an empty cluster again.  As a hook, the ConfigMap also outlives `helm uninstall`.
*/}}
{{- if and .Values.createCluster (not (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-created" $name))) }}
---
{{ include "holdfast.hook" (dict "root" . "name" "wait" "hooks" "post-install,post-upgrade" "limits" (dict "backoffLimit" 6) "endpoints" $endpoints "args" (list "list" "--count" "--timeout=5m" "holdfast-wait/")) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "node" "suffix" "-created") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1" # after the Job
data:
  created: {{ include "holdfast.lossAdvice" . | quote }}
{{- end }}
{{- end }}
