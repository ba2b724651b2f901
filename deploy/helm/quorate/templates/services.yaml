{{- $members := include "quorate.members" . | fromJson }}
{{- $labels := include "quorate.labels" (list . "replica") }}
# Gives each pod its name, inside the Kubernetes cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  # Replicas must reach each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: client, port: {{ int $members.clientPort }}, targetPort: client }
    - { name: peer, port: {{ int $members.peerPort }}, targetPort: peer }
    - { name: admin, port: {{ int $members.adminPort }}, targetPort: admin }
{{- if not $members.whole }}
{{- with .Values.service }}
---
# The Service for other parties and clients; it omits the admin port.
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-public
  labels: {{- include "quorate.labels" (list $ "public") | nindent 4 }}
  annotations: {{ toJson .annotations }}
spec:
  type: {{ .type }}
  {{- if ne .type "ClusterIP" }}
  externalTrafficPolicy: {{ .externalTrafficPolicy }}
  {{- end }}
  {{- with .loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    {{- range $port := list "client" "peer" }}
    {{- $number := get $members (print $port "Port") | int }}
    - name: {{ $port }}
      port: {{ $number }}
      targetPort: {{ $port }}
      {{- if eq $.Values.service.type "NodePort" }}
      # Others know only the port in cluster.json, so a different one needs forwarding.
      nodePort: {{ get ($.Values.service.nodePorts | default dict) $port | default $number | int }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
