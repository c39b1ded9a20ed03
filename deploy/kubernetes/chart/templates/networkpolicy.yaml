{{- if .Values.networkPolicy.enabled -}}
{{- $name := include "holdfast.name" . -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "node" "suffix" "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: { holdfast-release: {{ $name }} }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { holdfast-release: {{ $name }} }
    {{- /* A rule with an empty `from` would admit all sources, so it is left out. */}}
    {{- with .Values.networkPolicy.clients }}
    - ports: [{ port: 8001 }]
      from: {{ toJson . }}
    {{- end }}
    {{- if .Values.tls.enabled }}
    {{- /* Without TLS the metrics are on the client port, which `monitoring` must not open. */}}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{ port: 8002 }]
      from: {{ toJson . }}
    {{- end }}
    {{- end }}
{{- end }}
