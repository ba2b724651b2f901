{{/* What the release runs, as JSON: clusterId, f, whole, ids, host and the three ports. Refuses values that cannot work. */}}
{{- define "quorate.members" -}}
{{- $cluster := include "quorate.parsed" (list "cluster" .Values.cluster "members") | fromJson -}}
{{- $whole := and (not .Values.join) (kindIs "invalid" .Values.replica) -}}
{{- $members := list -}}
{{- if .Values.join -}}
  {{- $join := include "quorate.parsed" (list "join" .Values.join "member") | fromJson -}}
  {{- $members = list $join.member -}}
{{- else -}}
  {{- range $cluster.members -}}
    {{- if or $whole (eq (int .id) (int $.Values.replica)) -}}{{- $members = append $members . -}}{{- end -}}
  {{- end -}}
  {{- if not $members -}}
    {{- fail (printf "replica: %v is not in cluster.json; for one that joins, use --set-file join=DIR/join.json" .Values.replica) -}}
  {{- end -}}
{{- end -}}

{{- $first := first $members -}}
{{- $ports := pick $first "clientPort" "peerPort" "adminPort" -}}
{{- $ids := list -}}
{{- $hosts := list -}}
{{- $fits := true -}}
{{- range $index, $member := $members -}}
  {{- $ids = append $ids (int .id) -}}
  {{- $pod := printf "%s-%d.%s" $.Release.Name $index $.Release.Name -}}
  {{- $hosts = append $hosts (printf "%s.%s.svc" $pod $.Release.Namespace) -}}
  {{- $isPod := regexMatch (printf "^%s(\\.%s(\\.svc(\\..+)?)?)?$" (regexQuoteMeta $pod) $.Release.Namespace) .host -}}
  {{- $fits = and $fits $isPod (eq (int .id) $index) (deepEqual $ports (pick . "clientPort" "peerPort" "adminPort")) -}}
{{- end -}}
{{- if and $whole (not $fits) -}}
  {{- fail (printf "the members of cluster.json are not the pods of this release; to run one of them, set replica; for a whole cluster, create it with: kv init --replicas %d --same-ports --host %s" (len $hosts) (join "," $hosts)) -}}
{{- end -}}
{{- merge (dict "clusterId" $cluster.clusterId "f" $cluster.f "whole" $whole "ids" $ids "host" $first.host) $ports | toJson -}}
{{- end -}}

{{/* Takes the name of a value, its text, and a field that it must have. */}}
{{- define "quorate.parsed" -}}
{{- $name := index . 0 -}}
{{- $parsed := index . 1 | trimPrefix "\ufeff" | fromJson -}}
{{- if not (hasKey $parsed (index . 2)) -}}
  {{- fail (printf "%s must be the whole text of %s.json, in UTF-8; use --set-file %s=DIR/%s.json" $name $name $name $name) -}}
{{- end -}}
{{- toJson $parsed -}}
{{- end -}}
