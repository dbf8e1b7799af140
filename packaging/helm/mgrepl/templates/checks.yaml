{{- /* The rules that values.schema.json cannot express or explain.  This file renders nothing. */}}

{{- /* The label controller-revision-hash adds 11 characters to the name, and may have 63. */}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" .Release.Name) }}
{{- fail "the release name must begin with a letter, and have no dot and at most 52 characters" }}
{{- end }}

{{- if not .Values.image.repository }}
{{- fail "set image.repository to an image built from packaging/container/Dockerfile" }}
{{- end }}

{{- if eq (empty .Values.auth.existingSecret) (empty .Values.auth.password) }}
{{- fail "set exactly one of auth.existingSecret and auth.password" }}
{{- end }}

{{- range $name, $_ := .Values.parameters }}
{{- if has (lower $name) (list "port" "unix_socket_directories" "mgrepl.http_port") }}
{{- fail (printf "parameters cannot set %q, because the probes depend on it" $name) }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if gt (sub .spec.replicas $.Values.replicas) 1 }}
{{- fail "lower replicas by one at a time, so that the cluster keeps its majority" }}
{{- end }}
{{- end }}
