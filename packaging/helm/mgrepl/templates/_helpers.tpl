{{/*
A selector cannot be changed.  For a release named "mgrepl", this is the selector of the plain
manifest of mgrepl 1.4, so the chart can adopt its objects.
*/}}
{{- define "mgrepl.selector" -}}
app.kubernetes.io/name: {{ quote .Release.Name }}
{{- end }}

{{- define "mgrepl.labels" -}}
{{ include "mgrepl.selector" . }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: mgrepl
{{- end }}

{{- define "mgrepl.peers" -}}
{{- range $n := until (int .Values.replicas) -}}
{{ if $n }},{{ end }}{{ $.Release.Name }}-{{ $n }}.{{ $.Release.Name }}-nodes
{{- end }}
{{- end }}

{{/* Quotes an argument or a variable, in which Kubernetes would expand $(NAME). */}}
{{- define "mgrepl.literal" -}}
{{ replace "$" "$$" . | quote }}
{{- end }}
