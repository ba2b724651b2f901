{{- $members := include "quorate.members" . | fromJson }}
{{- $name := .Release.Name }}
{{- $labels := include "quorate.labels" (list . "replica") }}
{{- $home := "/var/lib/quorate/replica" }}

{{- $until := required "firstStartUntil must be set; for a first start: --set firstStartUntil=$(date -u -d '1 hour' +%FT%TZ)" .Values.firstStartUntil }}
{{- if and $until ((mustToDate "2006-01-02T15:04:05Z07:00" $until).After (now | dateModify "24h")) }}
  {{- fail "firstStartUntil is more than a day ahead; until then, a replica that loses its volume could vote twice" }}
{{- end }}

{{- /* Later upgrades reuse the values, so the override names the one revision for which it counts. */}}
{{- $overridden := has (toString .Values.upgradeWhileDown) (list "true" (toString .Release.Revision)) }}
{{- /* A rolling update waits for the pods that it has restarted, but not for one that was down before. */}}
{{- if and $members.whole .Release.IsUpgrade (not $overridden) }}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
    {{- $ready := dig "status" "readyReplicas" 0 . | int }}
    {{- if lt $ready (len $members.ids) }}
      {{- fail (printf "only %d of %d replicas are ready, so a restart could stop the cluster; wait, or add --set upgradeWhileDown=%d" $ready (len $members.ids) $.Release.Revision) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $env := dict "QUORATE_CLUSTER" (print $home "/cluster.json") "KV_CLUSTER" (print $home "/cluster.json") }}
{{- $_ := set $env "QUORATE_KEY_FILE" (print $home "/replica.key") }}
{{- $_ := set $env "QUORATE_DATA_DIR" (print $home "/data") }}
{{- /* IPv4 and IPv6. The admin port listens there too, because probes and Prometheus come through the pod network. */}}
{{- $_ := set $env "QUORATE_LISTEN_HOST" "::" }}
{{- if .Values.join }}{{ $_ := set $env "QUORATE_JOIN" (print $home "/join.json") }}{{ end }}
{{- if .Values.monitoring.tokenSecret }}{{ $_ := set $env "QUORATE_ADMIN_TOKEN_FILE" "/token/token" }}{{ end }}
{{- if .Values.tlsSecret }}{{ $_ := merge $env (dict "QUORATE_TLS_CERT_FILE" "/tls/tls.crt" "QUORATE_TLS_KEY_FILE" "/tls/tls.key") }}{{ end }}
{{- $env = mergeOverwrite $env .Values.env }}

{{- define "quorate.env" -}}
- name: QUORATE_REPLICA
  {{- if .members.whole }}
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
  {{- else }}
  value: {{ first .members.ids | int | quote }}
  {{- end }}
{{- range $variable, $value := .env }}
- name: {{ quote $variable }}
  value: {{ kindIs "string" $value | ternary $value (int64 $value) | quote }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ len $members.ids }}
  # No replica is ready before a quorum runs. An update still goes one by one, and waits until each is ready.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations: {{ merge (dict "kubectl.kubernetes.io/default-container" "replica") .Values.podAnnotations | toJson }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 30
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- $labels | nindent 20 }}
      {{- end }}
      initContainers:
        - name: prepare
          {{- include "quorate.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - | {{- .Files.Get "files/prepare.sh" | trim | nindent 14 }}
          env:
            {{- $first := dict "SECRETS" "/secrets" "CLUSTER_ID" $members.clusterId "FIRST_START_UNTIL" $until "FROM_SNAPSHOT" (toString .Values.fromSnapshot) }}
            {{- include "quorate.env" (dict "members" $members "env" (merge $first (pick $env "QUORATE_KEY_FILE" "QUORATE_JOIN"))) | nindent 12 }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            {{- range $members.ids }}
            - { name: secret-{{ int . }}, mountPath: /secrets/{{ int . }}, readOnly: true }
            {{- end }}
      containers:
        - name: replica
          {{- include "quorate.container" . | nindent 10 }}
          command: [kv-server]
          env: {{- include "quorate.env" (dict "members" $members "env" $env) | nindent 12 }}
          ports:
            - { name: client, containerPort: {{ int $members.clientPort }} }
            - { name: peer, containerPort: {{ int $members.peerPort }} }
            - { name: admin, containerPort: {{ int $members.adminPort }} }
          # The admin port opens once the data is open.
          startupProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: {{ div (int .Values.startSecondsMax) 2 }}
          # Passes without a quorum, and while the replica fetches a state.
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # Passes once the replica votes with a quorum, and the others know that.
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 2
            timeoutSeconds: 5
            successThreshold: 2
            failureThreshold: 2
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.monitoring.tokenSecret }}
            - { name: token, mountPath: /token, readOnly: true }
            {{- end }}
            {{- if .Values.tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- range $members.ids }}
        - name: secret-{{ int . }}
          secret:
            {{- include "quorate.secret" ($members.whole | ternary (printf "%s-%d" $name (int .)) $name) | nindent 12 }}
            # The Secret is needed only for an empty volume.
            optional: true
        {{- end }}
        {{- with .Values.monitoring.tokenSecret }}
        - name: token
          secret: {{- include "quorate.secret" . | nindent 12 }}
        {{- end }}
        {{- with .Values.tlsSecret }}
        - name: tls
          secret: {{- include "quorate.secret" . | nindent 12 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "quorate.claim" .Values.storage | nindent 8 }}
