{{- $name := include "holdfast.name" . }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "monitoring" "suffix" "" "labels" .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  jobLabel: app # the alert rules group the nodes by their job
  selector:
    # This Service also lists the witness, and the pods that are not ready.
    matchLabels: { app: {{ $name }}, component: peers }
  endpoints:
    - port: {{ include "holdfast.monitoringPort" . }}
      interval: {{ .Values.serviceMonitor.interval }}
{{- end }}
{{- if .Values.alertRules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "monitoring" "suffix" "" "labels" .Values.alertRules.labels) | nindent 2 }}
spec:
  {{- /* Each selector of a metric is narrowed to this release. */}}
  {{- $release := printf "namespace=%q,job=%q" .Release.Namespace $name }}
  {{- $rules := .Files.Get "files/holdfast-alerts.yml" }}
  {{- $rules = regexReplaceAll `(holdfast_\w+)\{` $rules (printf "${1}{%s," $release) }}
  {{- $rules = regexReplaceAll `(holdfast_\w+)([^\w{])` $rules (printf "${1}{%s}${2}" $release) }}
  {{- replace `up{job="holdfast"}` (printf "up{%s}" $release) $rules | trim | nindent 2 }}
{{- end }}
