{{- define "quorate.bindingJob" -}}
template:
  metadata:
    labels: {{- include "quorate.labels" (list . "bind") | nindent 6 }}
  spec:
    {{- include "quorate.pod" . | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: bind
        {{- include "quorate.container" . | nindent 8 }}
        command: [test, -w, /backups]
        resources: {{ toJson .Values.backup.resources }}
        volumeMounts:
          - { name: backups, mountPath: /backups }
    volumes:
      - name: backups
        persistentVolumeClaim:
          claimName: {{ .Release.Name }}-backup
{{- end }}

{{- with .Values.backup }}
{{- if .enabled }}
{{- $name := printf "%s-backup" $.Release.Name }}
{{- $labels := include "quorate.labels" (list $ "backup") }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A second attempt would succeed after the first has set a damaged backup aside, and hide that.
      backoffLimit: 0
      activeDeadlineSeconds: {{ int .secondsMax }}
      template:
        metadata:
          labels: {{- $labels | nindent 12 }}
        spec:
          {{- include "quorate.pod" $ | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "quorate.container" $ | nindent 14 }}
              command: [quorate-backup, /backups, {{ int .keep | quote }}]
              env:
                - { name: KV_CLUSTER, value: /secret/cluster.json }
              resources: {{ toJson .resources }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: secret, mountPath: /secret, readOnly: true }
                - { name: tmp, mountPath: /tmp }
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ .existingClaim | default $name | quote }}
            - name: secret
              secret: {{- include "quorate.secret" $name | nindent 16 }}
            - { name: tmp, emptyDir: {} }
{{- if not .existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "quorate.claim" .storage | nindent 2 }}
---
{{- $job := include "quorate.bindingJob" $ }}
# A WaitForFirstConsumer claim stays pending until a pod mounts it, and helm --wait would wait for the first backup.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job is immutable, so different values create a new Job.
  name: {{ $.Release.Name }}-bind-{{ print $job (toJson .storage) | sha256sum | trunc 8 }}
  labels: {{- include "quorate.labels" (list $ "bind") | nindent 4 }}
spec: {{- $job | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
