{{- if not .Values.standalone -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "holdfast.metadata" (dict "root" . "component" "node" "suffix" "") | nindent 2 }}
data:
  # These options are not flags of the pods, so that changing them restarts none.
  holdfast.conf: |
    expect = {{ include "holdfast.members" . }}
    min-voters = {{ include "holdfast.members" . }}
  {{- if not .Values.createCluster }}
  created: {{ include "holdfast.lossAdvice" . | quote }}
  {{- end }}
{{- end }}
