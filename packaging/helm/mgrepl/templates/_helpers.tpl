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

{{/* The first three pods always exist.  A node learns the other addresses from them. */}}
{{- define "mgrepl.seeds" -}}
gcomm://
{{- range $n := until 3 -}}
{{ if $n }},{{ end }}{{ $.Release.Name }}-{{ $n }}.{{ $.Release.Name }}-nodes:5701
{{- end }}
{{- end }}

{{/* Changes whenever an upgrade may restart the pods. */}}
{{- define "mgrepl.podChecksum" -}}
{{- $values := omit .Values "replicas" "service" "auth" "global" "checkMajority" -}}
{{ list .Chart.Version .Values.auth.existingSecret $values | toJson | sha256sum }}
{{- end }}

{{/* The nodes and the job in retire.yaml share the following parts. */}}
{{- define "mgrepl.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
priorityClassName: {{ toJson .Values.priorityClassName }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "mgrepl.containerSettings" -}}
{{- with .Values.image -}}
image: {{ printf "%s:%s" .repository (.tag | default $.Chart.AppVersion) | quote }}
imagePullPolicy: {{ .pullPolicy }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}

{{/* With --reuse-values, a release of chart 1.6 has only "database". */}}
{{- define "mgrepl.applicationDatabase" -}}
{{ .Values.applicationDatabase | default .Values.database | default "app" }}
{{- end }}

{{/* Takes the top-level context, or a dictionary that adds "isSecretOptional". */}}
{{- define "mgrepl.variables" -}}
- name: POSTGRES_DB
  value: {{ include "mgrepl.literal" (include "mgrepl.applicationDatabase" .) }}
- name: MGREPL_MAIN_DATABASE
  value: {{ include "mgrepl.literal" (.Values.database | default "mgrepl") }}
- name: POSTGRES_PASSWORD
  valueFrom:
    secretKeyRef:
      name: {{ .Values.auth.existingSecret | default .Release.Name | quote }}
      key: password
      {{- if .isSecretOptional }}
      optional: true
      {{- end }}
{{- range .Values.extraEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}
