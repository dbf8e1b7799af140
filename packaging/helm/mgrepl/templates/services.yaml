apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "mgrepl.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # nodes must find each other to become ready
  selector: {{- include "mgrepl.selector" . | nindent 4 }}
  ports:
    - {name: replication, port: 5701}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ quote .Release.Name }}
  labels: {{- include "mgrepl.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "mgrepl.selector" . | nindent 4 }}
  ports:
    - {name: postgres, port: 5432}
