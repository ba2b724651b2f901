# Alert rules for Prometheus (rule_files). They expect that Prometheus reads /metrics of one, several or all replicas,
# at least once a minute, in a job whose name begins with "quorate". docs/operating/troubleshooting.md explains the
# alarms. Each cluster needs a job of its own. Take a member out of the job when you remove it from the cluster.
groups:
  - name: quorate
    rules:
      # The size of the cluster, remembered while its replicas are down. Releases up to 0.7.0 do not report it; then
      # several targets count as the whole cluster, and so does one that is a quorum by itself.
      - record: job:quorate_members:median
        expr: |
          quantile by (job) (0.5, last_over_time(quorate_members[1w]) and on (job, instance) up)
          or count by (job) (up{job=~"quorate.*"}) > 1
          or max by (job) (last_over_time(quorate_quorum[1w])) == 1

      # Exists only for a job that scrapes every member. In other jobs, the rest of the cluster may be working.
      - record: job:quorate_members:all_scraped
        expr: count by (job) (up) >= job:quorate_members:median

      - alert: QuorateReplicaDown
        expr: up{job=~"quorate.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          todo: Start the replica again. Until then, the cluster tolerates one fault less.

      # Any of: half of the members are down, and none is ready; some are not ready, and the ready ones may all be
      # faulty; no replica has links to a majority, which earlier releases also report.
      - alert: QuorateNoQuorum
        expr: |
          (2 * count by (job) (up == 0) >= job:quorate_members:median unless max by (job) (quorate_ready) == 1)
          or job:quorate_members:all_scraped and (
            (sum by (job) (quorate_ready) < min by (job) (quorate_weak_quorum) and min by (job) (quorate_ready) == 0)
            or 2 * (1 + max by (job) (sum by (job, instance) (quorate_replica_connected)))
              <= 1 + max by (job) (count by (job, instance) (quorate_replica_connected))
          )
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no quorum, so reads and writes are stalled"
          todo: Check kv status. At least n-f replicas must be running, connected and voting.

      # One replica cannot tell a stalled cluster from its own isolation. Members without a working leader do not vote.
      - alert: QuorateQuorumNotSeen
        expr: max by (job) (quorate_voting_members - quorate_quorum) < 0 unless job:quorate_members:all_scraped
        for: 90s
        labels: { severity: critical }
        annotations:
          summary: "Your replica sees no quorum in {{ $labels.job }}: the cluster is stalled, or the replica is cut off"
          todo: Check kv status. If the other members vote, check your network; otherwise contact their operators.

      # Where all members are scraped, QuorateReplicaNotReady names the member instead.
      - alert: QuorateMemberNotVoting
        expr: |
          quorate_voting_members < 1 + sum without (replica) (quorate_replica_connected) and quorate_ready == 1
          unless on (job) job:quorate_members:all_scraped
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A member is connected to {{ $labels.instance }}, but does not vote"
          todo: See which with kv status, and tell its operator. Until it votes, the cluster tolerates one fault less.

      - alert: QuorateTargetsGone
        expr: group by (job) (last_over_time(up{job=~"quorate.*"}[1d])) unless group by (job) (up)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus no longer finds any replica of {{ $labels.job }}"
          todo: Start the replicas again, or correct the discovery of their addresses.

      # An idle cluster replaces a dead leader only at the next write, and its replicas stay ready.
      - alert: QuorateNoLeader
        expr: |
          sum by (job) (quorate_is_leader) == 0 and job:quorate_members:all_scraped
          unless max by (job) (quorate_ready) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no leader, so writes are stalled"
          todo: Check kv status. Most likely too few replicas are running, or they cannot reach each other.

      # A partitioned replica may still consider itself the leader, so no replica of the job may have advanced. The
      # others may just be idle, so it must also be ready, unless no member is.
      # The offset exceeds the scrape interval, so that two samples are compared.
      - alert: QuorateWritesStopped
        expr: |
          quorate_is_leader == 1 and quorate_pending_requests > 0 and quorate_pending_requests offset 90s > 0
          and (quorate_ready == 1 or (up and on (job) job:quorate_members:all_scraped unless on (job) quorate_ready == 1))
          unless on (job) (quorate_instances_decided != quorate_instances_decided offset 90s)
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "Requests are queued at the leader {{ $labels.instance }}, but nothing is decided"
          todo: Check kv status. At least n-f replicas must be running and connected.

      # A quorum refuses, or most scraped replicas say that the cluster does.
      - alert: QuoratePutsRefused
        expr: |
          sum by (job) (quorate_refuses_puts) >= min by (job) (quorate_quorum)
          or quantile by (job) (0.5, quorate_cluster_refuses_puts) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} rejects new data, because it is low on disk space or memory"
          todo: The alarms in kv status say which resource is low, and what to do.

      - alert: QuorateReplicaNotReady
        expr: quorate_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          todo: Its /readyz endpoint lists the failing checks.

      - alert: QuorateReplicaDisconnected
        expr: quorate_replica_connected == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no connection to replica {{ $labels.replica }}"
          todo: Check that this replica is running, and that the network between the two machines works.

      - alert: QuorateReplicaBehind
        expr: |
          quantile by (job) (0.5, quorate_instances_executed) - on (job) group_right () quorate_instances_executed > 1000
          or quorate_instances_behind > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} instances behind"
          todo: If the replica is fetching a checkpoint, wait. Otherwise check its disk, its CPU and its connections.

      # Lasts until 48 hours after the last lie, or until the reporting replica restarts. Two signed votes have their
      # own alert.
      - alert: QuorateReplicaLies
        expr: quorate_lies_total{kind!="contradiction"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports that replica {{ $labels.replica }} has lied ({{ $labels.kind }})"
          todo: Confirm it with kv status before anybody stops a replica, because a liar can report anything. Then follow docs/operating/recovery.md.

      # `for` is longer than the range, so one dispute does not fire. A reported lie of either member already has an
      # alert.
      - alert: QuorateDisputesRecur
        expr: |
          sum by (job, replica, leader) (increase(quorate_disputes_total[10m])) > 0
          unless on (job, replica) quorate_lies_total
          unless on (job, leader) label_replace(quorate_lies_total, "leader", "$1", "replica", "(.*)")
        for: 12m
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.replica }} and the leader, replica {{ $labels.leader }}, keep disagreeing on what was proposed"
          todo: Stop neither, because one may be correct. If kv status shows the dispute, see whom it follows when another member leads.

      # The listed codes fire at once: no correct replica earns them, and releases up to 0.6.0 have no
      # quorate_lies_total. Other codes also count delays, crashes and the faults of others, so they must be frequent. A
      # counter starts at its first value, which increase() misses. Fewer scraped replicas count fewer rejections, so
      # the threshold is lower for them.
      - alert: QuorateReplicaMisbehaves
        expr: |
          sum by (job, from, code) (
            (
              increase(quorate_rejected_total{source="message", from!="unknown"}[10m]) > 0
              or quorate_rejected_total{source="message", from!="unknown"} > 0 unless quorate_rejected_total offset 10m
            )
            and quorate_rejected_total{code=~"ACCEPT_CONFLICT|WRITE_SIGNATURE|ACCEPT_SIGNATURE|STATUS_SIGNATURE|ROOT_SIGNATURE|STOPDATA_SIGNATURE|STOPDATA_INVALID|SYNC_INVALID|HISTORY_CERTIFICATE|PROPOSE_NOT_LEADER|SYNC_NOT_SYNCHRONIZER|PROPOSE_ENVELOPES|PROPOSE_CLUSTER"}
          )
          or sum by (job, from, code) (increase(quorate_rejected_total{source="message", from!="unknown"}[10m]))
            > on (job) group_left () clamp_max(5 * count by (job) (up), 20)
        labels: { severity: warning }
        annotations:
          summary: "Other replicas reject messages from replica {{ $labels.from }} ({{ $labels.code }})"
          todo: Do not stop it unless kv status accuses it. It may only be slow, or another replica may be at fault.

      - alert: QuorateContradiction
        expr: quorate_contradiction > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has evidence that replica {{ $labels.replica }} signed two different votes"
          todo: Check the file that the alarm CONTRADICTION names with kv verify, and follow docs/operating/recovery.md.

      - alert: QuorateStatesDiffer
        expr: increase(quorate_root_mismatches_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a different state than another replica"
          todo: Look at the alarm ROOT_MISMATCH in kv status, and check the disk of the replica that differs from the others.

      - alert: QuorateStateSplit
        expr: quorate_state_split > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sees different states, and no quorum that agrees"
          todo: Confirm it with kv status. Do not run kv recover; follow "Recover from a split" in docs/operating/recovery.md.

      - alert: QuorateAlarm
        expr: quorate_alarms > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports {{ $value }} alarms"
          todo: List the alarms with kv status or kv ui.

      # A rolling upgrade has a day.
      - alert: QuorateLevelLow
        expr: max by (job) (quorate_level_low) > 0
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} is below the newest level, and lacks its repairs"
          todo: Once all members run the new release, run kv view upgrade.

      # The median, so that one faulty replica neither raises nor hides these three.
      - alert: QuorateQuotaNearlyFull
        expr: quantile by (job, party) (0.5, quorate_party_used_bytes / (quorate_party_quota_bytes > 0)) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.party }} uses {{ $value | humanizePercentage }} of its quota in {{ $labels.job }}"
          todo: The party should delete keys, or propose a larger quota with kv rule quota PARTY SIZE --propose.

      - alert: QuorateClientExpiring
        expr: quantile by (job) (0.5, quorate_expiring_clients) >= 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The rights of {{ $value }} clients expire within 7 days in {{ $labels.job }}"
          todo: See which with kv status, and renew those that are still needed with kv client grant --add --expires.

      - alert: QuorateProposalPending
        expr: quantile by (job) (0.5, quorate_pending_proposals) >= 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} proposals are pending in {{ $labels.job }}"
          todo: Read them with kv proposal list, then approve or finish those that you agree with.

      - alert: QuorateLeaderChangesOften
        expr: >-
          increase(quorate_regency_changes_total[15m]) > 3
          unless increase(quorate_regency_changes_total[15m]) - increase(quorate_leader_moves_total[15m]) <= 3
        labels: { severity: warning }
        annotations:
          summary: "The leader has changed {{ $value }} times in 15 minutes, according to {{ $labels.instance }}"
          todo: Leaders fail or are slow, or requestTimeoutMs is too short for this network.

      # A replica with a full disk also answers "busy", at any load.
      - alert: QuorateTooManyRequests
        expr: |
          rate(quorate_requests_total{result="busy"}[5m]) > 0
          unless on (job, instance) (quorate_refuses_puts == 1 and quorate_ready == 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is rejecting requests, because the cluster is overloaded"
          todo: Find the clients that send the most requests, or use faster machines.

      - alert: QuorateDiskSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(quorate_phase_seconds_bucket{phase="journal"}[5m]))) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} to sync its journal"
          todo: Every write waits for this. Use a faster disk, or stop other writers to this one.

      - alert: QuorateCpuSlow
        expr: quorate_nodejs_eventloop_lag_p99_seconds > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The CPU of {{ $labels.instance }} is too slow for its load"
          todo: Stop other workloads on this machine, or use a faster one.

      - alert: QuorateClockWrong
        expr: abs(quorate_clock_error_seconds) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the others by {{ $value }} seconds"
          todo: Correct the clock with NTP.

      - alert: QuorateTimeAhead
        expr: quorate_time_ahead_seconds > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The cluster's time is {{ $value }} seconds ahead of {{ $labels.instance }}, which signs no receipts"
          todo: Ask kv status for how long, and follow "Correct a wrong clock" in docs/operating/troubleshooting.md.

      - alert: QuorateLogLinesLost
        expr: increase(quorate_log_lines_lost_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has dropped log lines"
          todo: The program that reads the log is too slow, or its disk is full.
