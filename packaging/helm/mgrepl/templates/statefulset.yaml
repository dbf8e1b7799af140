{{- /* With --reuse-values, a release of chart 1.5 lacks this value. */}}
{{- $wait := hasKey .Values "stopWaitSeconds" | ternary .Values.stopWaitSeconds 3600 | int -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .Release.Name }}
  labels: {{- include "mgrepl.labels" . | nindent 4 }}
  annotations:
    mgrepl/replicas: {{ quote .Values.replicas }}
    mgrepl/pod-checksum: {{ include "mgrepl.podChecksum" . | quote }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel  # no pod becomes ready without a majority
  selector:
    matchLabels: {{- include "mgrepl.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "mgrepl.labels" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      terminationGracePeriodSeconds: {{ add $wait 120 }}
      {{- include "mgrepl.podSettings" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- $pods := dict "matchLabels" (include "mgrepl.selector" . | fromYaml) }}
          {{- $term := dict "topologyKey" .Values.antiAffinity.topologyKey "labelSelector" $pods }}
          {{- if .Values.antiAffinity.required }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{ toJson $term }}
          {{- end }}
      containers:
        - name: postgres
          {{- include "mgrepl.containerSettings" . | nindent 10 }}
          args:
            - postgres
            - -c
            - mgrepl.cluster_address={{ include "mgrepl.seeds" . }}
            {{- range $name, $value := .Values.parameters }}
            {{- /* Without toJson, a million would become 1e+06. */}}
            {{- $text := kindIs "string" $value | ternary $value (toJson $value) }}
            - -c
            - {{ include "mgrepl.literal" (printf "%s=%s" $name $text) }}
            {{- end }}
          resources: {{ toJson .Values.resources }}
          envFrom:
            - configMapRef: {name: {{ .Release.Name }}-peers}
          env:
            - name: MGREPL_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: MGREPL_NODE_HOST
              value: $(MGREPL_NODE_NAME).{{ .Release.Name }}-nodes
            - name: MGREPL_PEERS
              value: $(CHART_PEERS)
            {{- include "mgrepl.variables" . | nindent 12 }}
          ports:
            - {name: postgres, containerPort: 5432}
            - {name: replication, containerPort: 5701}
            - {name: http, containerPort: 5780}
          lifecycle:
            preStop:
              exec:
                command: [mgrepl-entrypoint, drain, --wait={{ $wait }}]
          # Allows a day for the first copy, or for crash recovery.
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 5
            failureThreshold: 17280
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            failureThreshold: 2
          # Not /health: a restart does not help a node that has no majority.  Exit code 1 of
          # pg_isready means that the server is starting or recovering.
          livenessProbe:
            exec:
              command: [sh, -c, "pg_isready -q -t 8 -U postgres; test $? -le 1"]
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 30
            terminationGracePeriodSeconds: 120
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: shm, mountPath: /dev/shm}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: shm
          emptyDir: {medium: Memory}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
