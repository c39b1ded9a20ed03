{{- /* A Job that runs one command of the client.  Takes `root`, `suffix`, `hooks`, `retries`, `endpoints` and `args`. */ -}}
{{- define "holdfast.hook" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "holdfast.name" .root }}-{{ .suffix }}
  annotations:
    helm.sh/hook: {{ .hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: {{ .retries }}
  template:
    metadata:
      labels: { holdfast-release: {{ include "holdfast.name" .root }} }
    spec:
      restartPolicy: Never
      {{- include "holdfast.pod" .root | nindent 6 }}
      {{- with include "holdfast.placement" .root.Values }}{{ trim . | nindent 6 }}{{ end }}
      containers:
        - name: holdfast
          {{- include "holdfast.container" .root | nindent 10 }}
          args: {{ toJson .args }}
          env:
            {{- include "holdfast.env" .root | nindent 12 }}
            - { name: HOLDFAST_ENDPOINTS, value: {{ join "," .endpoints | quote }} }
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 128Mi }
          volumeMounts:
            - { name: secrets, mountPath: /etc/holdfast, readOnly: true }
      volumes:
        {{- include "holdfast.secrets" (dict "root" .root "isServer" false) | nindent 8 }}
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

The Job is part of every revision, because a rollback runs the hooks of the revision that it returns
to.  With --if-running, it does not block the upgrade of a cluster that is down.  That flag is left
out if `lookup` shows that this upgrade stops pods.
*/}}
{{- $remove := list "member" "remove" "--until-restart" "--if-present" "--timeout=20s" }}
{{- /* The Service also reaches the surplus pods, in case all of the remaining pods are down. */}}
{{- $anyPod := append $endpoints (printf "%s://%s:8001" (include "holdfast.scheme" .) $name) }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if le (dig "spec" "replicas" 0 $running | int) (int .Values.replicas) }}
  {{- $remove = append $remove "--if-running" }}
{{- end }}
{{- if not .Values.witness.enabled }}
  {{- $remove = append $remove (printf "%s-witness-0" $name) }}
{{- end }}
{{- /* A cluster has at most seven voters, so the highest pod has the number 6. */}}
{{- range untilStep 6 (sub .Values.replicas 1 | int) -1 }}
  {{- $remove = append $remove (printf "%s-%d" $name .) }}
{{- end }}
---
{{ include "holdfast.hook" (dict "root" . "suffix" "shrink" "hooks" "pre-upgrade,pre-rollback" "retries" 1 "endpoints" $anyPod "args" $remove) }}

{{- /*
The marker.  Empty volumes look the same at the first install and after a disaster.  So once the
cluster works, a ConfigMap records that it has existed.  The pods see it as their --bootstrap-marker,
and never create an empty cluster again.  As a hook, the ConfigMap also outlives `helm uninstall`.
*/}}
{{- if and .Values.createCluster (not (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-created" $name))) }}
---
{{ include "holdfast.hook" (dict "root" . "suffix" "wait" "hooks" "post-install,post-upgrade" "retries" 6 "endpoints" $endpoints "args" (list "list" "--count" "--timeout=5m" "holdfast-wait/")) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-created
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1" # after the Job
data:
  created: {{ include "holdfast.lossAdvice" . | quote }}
{{- end }}
{{- end }}
