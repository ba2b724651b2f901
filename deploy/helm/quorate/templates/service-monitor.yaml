{{- with .Values.monitoring }}
{{- if .serviceMonitor.enabled }}
{{- $labels := include "quorate.labels" (list $ "replica") }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $.Release.Name }}
  labels: {{ merge (fromYaml $labels) .serviceMonitor.labels | toJson }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  endpoints:
    - port: admin
      path: /metrics
      interval: {{ .serviceMonitor.interval }}
      authorization:
        type: Bearer
        credentials:
          name: {{ required "a ServiceMonitor needs monitoring.tokenSecret: the name of a Secret with the key token" .tokenSecret | quote }}
          key: token
      relabelings:
        # The alerts of docs/monitoring/alerts.yml need a job for each cluster, whose name begins with "quorate".
        - action: replace
          targetLabel: job
          replacement: quorate/{{ $.Release.Namespace }}/{{ $.Release.Name }}
        # A pod's address changes with each restart.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
{{- end }}
