{{- $name := include "holdfast.name" . }}
{{- range $component := .Values.witness.enabled | ternary (list "node" "witness") (list "node") }}
{{- $isWitness := eq $component "witness" }}
{{- $own := $isWitness | ternary $.Values.witness $.Values }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "holdfast.metadata" (dict "root" $ "component" $component "suffix" ($isWitness | ternary "-witness" "") "labels" (dict "app" $name)) | nindent 2 }}
  {{- if not $.Values.standalone }}
  annotations:
    holdfast/storage: {{ include "holdfast.storage" $own.storage | quote }}
    {{- if not $isWitness }}
    holdfast/chart: {{ $.Chart.Name | quote }}
    holdfast/pod-checksum: {{ include "holdfast.podChecksum" $ | quote }}
    {{- end }}
  {{- end }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ $isWitness | ternary 1 $.Values.replicas }}
  podManagementPolicy: Parallel # a new cluster begins when all of its first nodes run
  {{- if $isWitness }}
  # Kubernetes updates two StatefulSets at the same time, which would stop a majority.
  updateStrategy: { type: OnDelete }
  {{- end }}
  selector:
    matchLabels: { app: {{ $name }}, component: {{ $component }} }
  template:
    {{- include "holdfast.memberPod" (dict "root" $ "own" $own "component" $component) | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "holdfast.labels" (dict "root" $ "component" $component) | nindent 10 }}
      spec:
        {{- include "holdfast.claim" $own.storage | nindent 8 }}
{{- end }}
