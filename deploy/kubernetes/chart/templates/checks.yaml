{{- /* The rules that involve several values.  values.schema.json checks each value alone. */ -}}
{{- if and .Values.auth.enabled (not .Values.tls.enabled) }}
  {{- fail "auth.enabled needs tls.enabled, because tokens must not cross the network in plain text" }}
{{- end }}
{{- if and .Values.witness.enabled (ne (mod .Values.replicas 2) 0) }}
  {{- fail "a witness helps only an even number of nodes: set replicas to 2, 4 or 6" }}
{{- end }}
{{- if and (eq .Values.backup.mode "nightly") (kindIs "string" .Values.backup.keep) }}
  {{- fail "with backup.mode=nightly, backup.keep is a number of backups, not a time" }}
{{- end }}
{{- if and .Values.standalone (or (not .Values.createCluster) (eq .Values.backup.mode "continuous")) }}
  {{- fail "standalone has no marker, so it cannot restore: it needs createCluster=true, and backup.mode none or nightly" }}
{{- end }}
{{- if gt (len (include "holdfast.name" .)) 44 }}
  {{- fail "the release's name is too long for the names of its pods: use at most 35 characters" }}
{{- end }}
