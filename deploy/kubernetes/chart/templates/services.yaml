{{- $name := include "holdfast.name" . -}}
# How the nodes find each other, before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "peers" "suffix" "-peers" "labels" (dict "app" $name "component" "peers")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - { name: raft, port: 9001 }
    - { name: http, port: 8001 }
    {{- if .Values.tls.enabled }}
    - { name: monitoring, port: 8002 }
    {{- end }}
---
# For clients: any node takes any request.
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "node" "suffix" "") | nindent 2 }}
spec:
  selector: { app: {{ $name }}, component: node }
  ports:
    - { name: http, port: 8001 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "node" "suffix" "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ $name }} }
