{{- $members := include "quorate.members" . | fromJson }}
{{- $labels := include "quorate.labels" (list . "replica") }}
{{- $down := int .Values.disruptionBudget.maxUnavailable }}
{{- if gt $down (max 1 $members.f) }}
  {{- fail (printf "disruptionBudget.maxUnavailable is %d, but the cluster tolerates only f=%d" $down (int $members.f)) }}
{{- end }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: {{ min $down (int $members.f) }}
  {{- /* If the budget needs no healthy pod, Kubernetes would evict a ready one, but never one that is not ready. */}}
  {{- if le (len $members.ids) (min $down (int $members.f)) }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
