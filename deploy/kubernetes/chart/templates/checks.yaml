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
  {{- fail "the release's name is too long for the names of its pods: use at most 35 characters, or set fullnameOverride" }}
{{- end }}

{{- /* The rules that compare the values with the running release.  Without a connection, `lookup` finds nothing. */ -}}
{{- $name := include "holdfast.name" . }}
{{- $kubectl := printf "kubectl -n %s" .Release.Namespace }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
  {{- $isOurs := and (eq (dig "labels" "app.kubernetes.io/instance" "" .metadata) $.Release.Name) (eq (dig "annotations" "holdfast/chart" "" .metadata) $.Chart.Name) }}
  {{- if and $isOurs (ne .metadata.name $name) }}
    {{- fail (printf "the name %s would replace the cluster %s by an empty one: leave fullnameOverride as it was" $name .metadata.name) }}
  {{- end }}
{{- end }}
{{- $isMemberDown := false }}
{{- range $set, $storage := dict $name .Values.storage (printf "%s-witness" $name) .Values.witness.storage }}
  {{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $set }}
    {{- $wanted := include "holdfast.storage" $storage }}
    {{- $running := dig "metadata" "annotations" "holdfast/storage" $wanted . }}
    {{- if ne $running $wanted }}
      {{- fail (printf "an upgrade cannot change the volumes of %s from %s to %s: the class must stay, and for the size see \"Grow the volumes\" in docs/operations/kubernetes.md" $set $running $wanted) }}
    {{- end }}
    {{- if lt (dig "status" "readyReplicas" 0 . | int) (int .spec.replicas) }}{{ $isMemberDown = true }}{{ end }}
  {{- end }}
{{- end }}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $restarts := and $nodes (ne (dig "metadata" "annotations" "holdfast/pod-checksum" "" $nodes) (include "holdfast.podChecksum" .)) }}
{{- /* The Job that shrinks runs first.  It would lack new secrets, and Kubernetes may still refuse the new pods. */}}
{{- $isRollingOut := lt (dig "status" "updatedReplicas" 0 $nodes | int) (dig "status" "replicas" 0 $nodes | int) }}
{{- if and (or $restarts $isRollingOut) (include "holdfast.shrinks" .) }}
  {{- fail "this upgrade would remove members while the pods change: do one after the other" }}
{{- end }}
{{- if and $restarts $isMemberDown (ne (int .Values.repairRevision) .Release.Revision) }}
  {{- fail (printf "a pod is not ready, so restarting the pods could stop the cluster. See why with `%s describe pod -l app=%s`, or with `%s exec POD -- holdfast doctor`. If this upgrade is the repair, set %srepairRevision=%d, and afterwards delete the pods that stay unready" $kubectl $name $kubectl (.Chart.IsRoot | ternary "" (printf "%s." .Chart.Name)) .Release.Revision) }}
{{- end }}
