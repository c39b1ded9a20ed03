{{- /*
A secret is generated only while it is missing, and as a hook.  So Helm does not manage it:
neither a rollback nor an uninstall touches it.  Without a connection to the cluster, `lookup` finds
nothing, and each rendering would replace the secrets of the running nodes.  So the chart then refuses
to generate any.
*/ -}}
{{- define "holdfast.secret" }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "holdfast.metadata" (dict "root" .root "component" "node" "suffix" .suffix) | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1" # before the Job that shrinks
    {{- with .names }}
    holdfast/names: {{ join "," . | quote }}
    {{- end }}
type: {{ .type | default "Opaque" }}
data:
  {{- range $key, $value := .data }}
  {{ $key }}: {{ b64enc $value }}
  {{- end }}
{{- end }}

{{- $name := include "holdfast.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $makesKey := not .Values.clusterKey.existingSecret }}
{{- $makesToken := and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- $makesCertificate := and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- /* With a connection, the result for a list is not empty even if the list has no items. */}}
{{- if and (or $makesKey $makesToken $makesCertificate) (not (lookup "v1" "ConfigMap" $namespace "")) }}
  {{- fail "without a connection to the cluster, as in `helm template` or Argo CD, the chart cannot keep generated secrets: set clusterKey.existingSecret, tls.existingSecret and auth.existingSecret (see \"Supply your own secrets\" in docs/operations/kubernetes.md), or preview with --dry-run=server" }}
{{- end }}

{{- if and $makesKey (not (lookup "v1" "Secret" $namespace (include "holdfast.clusterKeySecret" .))) }}
  {{- /* The format of `holdfast keygen`: 32 random bytes in unpadded base64url. */}}
  {{- $key := randBytes 32 | replace "+" "-" | replace "/" "_" | trimSuffix "=" | printf "hfk1_%s\n" }}
  {{- include "holdfast.secret" (dict "root" . "suffix" "-cluster-key" "data" (dict "cluster.key" $key)) }}
{{- end }}

{{- /* A generated token that has given way to a supplied one is overwritten, or a rollback would revive it. */}}
{{- $tokenName := printf "%s-root-token" $name }}
{{- $token := lookup "v1" "Secret" $namespace $tokenName }}
{{- $isRetired := and (dig "metadata" "annotations" "helm.sh/hook" "" $token) (ne $tokenName (include "holdfast.authSecret" .)) }}
{{- if or $isRetired (and $makesToken (not $token)) }}
  {{- include "holdfast.secret" (dict "root" . "suffix" "-root-token" "data" (dict "root.token" (randAlphaNum 43 | printf "hfk1_%s"))) }}
{{- end }}

{{- if $makesCertificate }}
  {{- $authority := lookup "v1" "Secret" $namespace (printf "%s-ca" $name) }}
  {{- if $authority }}
    {{- $authority = buildCustomCert (get $authority.data "ca.crt") (get $authority.data "ca.key") }}
  {{- else }}
    {{- /* Authorities need different names, because a client trusts two while one replaces the other. */}}
    {{- $authority = genCA (printf "%s authority %s" $name (randAlphaNum 8)) 3650 }}
    {{- include "holdfast.secret" (dict "root" . "suffix" "-ca" "data" (dict "ca.crt" $authority.Cert "ca.key" $authority.Key)) }}
  {{- end }}
  {{- $service := printf "%s.%s" $name $namespace }}
  {{- $domain := printf "%s.svc.%s" $namespace .Values.clusterDomain }}
  {{- $names := list $name $service (printf "%s.svc" $service) (printf "%s.%s" $name $domain) (printf "*.%s-peers.%s" $name $domain) "localhost" }}
  {{- /* A new certificate keeps the old names, which a rollback may need again. */}}
  {{- $had := lookup "v1" "Secret" $namespace (include "holdfast.tlsSecret" .) | dig "metadata" "annotations" "holdfast/names" "" | splitList "," | compact }}
  {{- $names = concat $had $names .Values.tls.extraNames | uniq }}
  {{- if gt (len $names) (len $had) }}
    {{- $certificate := genSignedCert $name (list "127.0.0.1" "::1") $names 3650 $authority }}
    {{- $files := dict "ca.crt" $authority.Cert "tls.crt" $certificate.Cert "tls.key" $certificate.Key }}
    {{- include "holdfast.secret" (dict "root" . "suffix" "-tls" "type" "kubernetes.io/tls" "names" $names "data" $files) }}
  {{- end }}
{{- end }}
