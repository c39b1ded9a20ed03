{{- /*
Each secret is generated once.  Later renderings find it with `lookup`, and repeat it.  Without a
connection to the cluster, `lookup` finds nothing, and each rendering would replace the secrets of
the running nodes.  So the chart then refuses to generate any.
*/ -}}
{{- $name := include "holdfast.name" . }}
{{- $wanted := list }}
{{- if not .Values.clusterKey.existingSecret }}{{ $wanted = append $wanted "cluster-key" }}{{ end }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}{{ $wanted = append $wanted "tls" }}{{ end }}
{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}{{ $wanted = append $wanted "root-token" }}{{ end }}
{{- /* With a connection, the result for a list is not empty even if the list has no items. */}}
{{- if and $wanted (not (lookup "v1" "ConfigMap" .Release.Namespace "")) }}
  {{- fail "without a connection to the cluster, as in `helm template` or Argo CD, the chart cannot keep generated secrets: set clusterKey.existingSecret, tls.existingSecret and auth.existingSecret (see docs/operations/kubernetes.md), or preview with --dry-run=server" }}
{{- end }}
{{- range $kind := $wanted }}
{{- $existing := lookup "v1" "Secret" $.Release.Namespace (printf "%s-%s" $name $kind) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-{{ $kind }}
  annotations:
    helm.sh/resource-policy: keep # like the volumes, so that clients still work after a reinstall
type: {{ eq $kind "tls" | ternary "kubernetes.io/tls" "Opaque" }}
data:
  {{- if $existing }}
  {{- toYaml $existing.data | nindent 2 }}
  {{- else if eq $kind "cluster-key" }}
  {{- /* The format of `holdfast keygen`: 32 random bytes in unpadded base64url. */}}
  cluster.key: {{ randBytes 32 | replace "+" "-" | replace "/" "_" | trimSuffix "=" | printf "hfk1_%s\n" | b64enc }}
  {{- else if eq $kind "root-token" }}
  root.token: {{ randAlphaNum 43 | b64enc }}
  {{- else }}
  {{- $service := printf "%s.%s" $name $.Release.Namespace }}
  {{- $domain := printf "%s.svc.%s" $.Release.Namespace $.Values.clusterDomain }}
  {{- $names := list $name $service (printf "%s.svc" $service) (printf "%s.%s" $name $domain) (printf "*.%s-peers.%s" $name $domain) "localhost" }}
  {{- /* The authority's key is not stored, so it can never sign another certificate. */}}
  {{- $authority := genCA (printf "%s authority" $name) 3650 }}
  {{- $certificate := genSignedCert $name (list "127.0.0.1" "::1") (concat $names $.Values.tls.extraNames) 3650 $authority }}
  ca.crt: {{ $authority.Cert | b64enc }}
  tls.crt: {{ $certificate.Cert | b64enc }}
  tls.key: {{ $certificate.Key | b64enc }}
  {{- end }}
{{- end }}
