{{- if not .Values.standalone -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "holdfast.name" . }}
data:
  # These options are not flags of the pods, so that scaling restarts none.
  holdfast.conf: |
    expect = {{ include "holdfast.members" . }}
    min-voters = {{ include "holdfast.members" . }}
  {{- if not .Values.createCluster }}
  created: {{ include "holdfast.lossAdvice" . | quote }}
  {{- end }}
{{- end }}
