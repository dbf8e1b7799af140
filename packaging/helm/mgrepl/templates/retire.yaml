{{- /*
Removes the votes of surplus pods before Kubernetes stops them.  An upgrade that is known to remove
no pod skips the job.  A rollback cannot, because it uses the stored manifest.

Argo CD also runs the job before the first installation, when the Secret may not exist.  The job
then finds no pod, and succeeds.
*/}}
{{- $hooks := "pre-upgrade,pre-rollback" }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $before := max .spec.replicas (dig "annotations" "mgrepl/replicas" 0 .metadata) }}
{{- if le $before (int64 $.Values.replicas) }}
{{- $hooks = "pre-rollback" }}
{{- end }}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-retire
  labels: {{- include "mgrepl.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 280  # it must not act after Helm has stopped waiting
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      # Without the selector's label, the Services and the disruption budget ignore this pod.
      labels:
        app.kubernetes.io/instance: {{ quote .Release.Name }}
        app.kubernetes.io/part-of: mgrepl
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      {{- include "mgrepl.podSettings" . | nindent 6 }}
      containers:
        - name: retire
          {{- include "mgrepl.containerSettings" . | nindent 10 }}
          command:
            - bash
            - -c
            - {{ include "mgrepl.literal" (.Files.Get "files/retire.sh") }}
            - retire.sh
            - {{ quote .Release.Name }}
            - {{ quote .Values.replicas }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {cpu: 500m, memory: 128Mi}
          {{- $context := dict "Values" .Values "Release" .Release "isSecretOptional" true }}
          env: {{- include "mgrepl.variables" $context | nindent 12 }}
          volumeMounts:
            {{- range .Values.extraVolumeMounts }}
            {{- if not (has .name (list "data" "shm")) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
      volumes: {{ toJson .Values.extraVolumes }}
