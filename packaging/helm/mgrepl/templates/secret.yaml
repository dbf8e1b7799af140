{{- if .Values.auth.password }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote .Release.Name }}
  labels: {{- include "mgrepl.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep  # like the volumes, whose data has this password
data:
  password: {{ b64enc .Values.auth.password | quote }}
{{- end }}
