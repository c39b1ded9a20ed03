{{- $name := include "holdfast.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers # how the nodes find each other, before any of them is ready
  labels: { app: {{ $name }}, component: peers }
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
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }} # for clients: any node takes any request
spec:
  selector: { app: {{ $name }}, component: node }
  ports:
    - { name: http, port: 8001 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ $name }} }
