{{- $name := include "holdfast.name" . }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.serviceMonitor.labels }}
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
  name: {{ $name }}
  labels: {{ toJson .Values.alertRules.labels }}
spec:
  {{- .Files.Get "files/holdfast-alerts.yml" | replace "job=\"holdfast\"" (printf "job=%q" $name) | trim | nindent 2 }}
{{- end }}
