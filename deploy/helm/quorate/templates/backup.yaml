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
{{- end }}
{{- end }}
{{- end }}
