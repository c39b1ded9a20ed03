# Alerts for a Holdfast cluster.  The comment above each says what to do, and holdfast-metrics(7) is generated from it.
# On Kubernetes, clusters of the same name differ in the label `namespace`.
#
# An alert must not end because things got worse.  So while a node cannot be scraped, as after its certificate has
# expired, some rules use its last value, and others treat a missing value as a bad one.
groups:
  - name: holdfast
    rules:
      # The cluster has no leader, so writes fail. Start the missing nodes, or repair the network, so that a majority of
      # the voters can reach each other. If half or more are lost for good, see docs/operations/lost-majority.md.
      - alert: HoldfastNoLeader
        expr: count by (namespace, job) (up{job="holdfast"} or holdfast_is_leader)
          unless max by (namespace, job) (holdfast_is_leader) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no leader: writes and linearizable reads fail."
      # No node is ready, or Prometheus finds none in the job `holdfast`. Start the nodes. If they run, their logs say
      # what they wait for.
      - alert: HoldfastNoNodeServes
        expr: (count by (namespace, job) (up{job="holdfast"}) unless max by (namespace, job) (holdfast_ready) == 1)
          or absent(up{job="holdfast"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node serves clients: all are down, gone, waiting for a restore, or not ready."
      # Prometheus cannot reach a node of the job `holdfast`. Start it, or replace it if its disk is lost; see
      # docs/operations/members.md.
      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer."
      # The leader has not heard from a member for 30 seconds, so the data has one copy fewer. Without a leader, the
      # alert fires if no node has heard from the member. Start that member, or replace it.
      - alert: HoldfastMemberSilent
        expr: (min by (namespace, job, member) (holdfast_member_silence_seconds and on (namespace, job, instance) holdfast_is_leader == 1)
          or min by (namespace, job, member) (holdfast_member_silence_seconds)) > 30
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.member }} is silent: one redundant copy less."
      # The witness has stood in for a node with data for a minute. Bring that node back or replace it, and stop no
      # other until then; see docs/operations/two-machines.md.
      - alert: HoldfastFewerCopies
        expr: max by (namespace, job) (holdfast_fewer_copies_seconds) > 60
        labels: { severity: critical }
        annotations:
          summary: "The witness has stood in for a node for {{ $value | humanizeDuration }}: new writes have fewer copies, and no other node may fail."
      # One more failure may stop the cluster, because voters are down, unhealthy or cut off from each other. `holdfast
      # doctor` says which members must not fail.
      - alert: HoldfastNoVoterMayFail
        expr: max by (namespace, job) (holdfast_members{kind="voter"}) > 2 unless on (namespace, job) holdfast_voters_may_fail > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster cannot afford another failure; holdfast doctor says which and why."
      # A node has counted more than three changes of leader in 15 minutes. To find a slow disk, compare
      # `holdfast_log_write_seconds` across the nodes. If pauses or lost packets outlast --election-timeout, raise it.
      - alert: HoldfastFrequentElections
        expr: increase(holdfast_leader_changes_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} saw the leader change {{ $value | humanize }} times in 15 minutes."
      # Over 1% of a node's writes to its log take more than 100 ms, or never finish, which can slow clients down.
      # The disk is too slow for the load, busy with another program, or failing.
      - alert: HoldfastSlowLog
        expr: histogram_quantile(0.99, rate(holdfast_log_write_seconds_bucket[5m])) > 0.1
          or max without (alarm) (holdfast_alarm{alarm="disk_stalled"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow, or has stalled."
      # A node is over 10,000 entries behind the leader. If it does not catch up, look at its disk and CPU.
      - alert: HoldfastLagging
        expr: holdfast_lag_entries > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanize }} entries behind the leader."
      # The data is close to the quota, or a node is short of space. Delete keys, free or enlarge the disk, or raise
      # --quota or --state-map-size. Without space, writes fail, but reads and deletes still work.
      - alert: HoldfastStorageFilling
        expr: (holdfast_space_low or last_over_time(holdfast_space_low[1d]) and on (namespace, job, instance) up{job="holdfast"} == 0) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is near its quota, or short of disk space."
      # A prefix has used 90% of its quota. Delete keys, or raise the limit with `holdfast quota set`.
      - alert: HoldfastQuotaFilling
        expr: max by (namespace, job) (holdfast_prefix_quota_fullest_percent) >= 90
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A prefix has used {{ $value }} % of its quota: holdfast doctor names it."
      # At the last hour's rate, a node runs out of space within six hours, or it has less than 16 MiB left. If
      # `holdfast_state_used_bytes` grows, delete keys or lower --history-size. Otherwise another program is filling the
      # disk.
      - alert: HoldfastDiskFilling
        expr: predict_linear(holdfast_state_free_bytes[1h], 6 * 3600) < 0
          or (holdfast_state_free_bytes < 16 * 2^20 unless holdfast_is_witness == 1)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no space left, now or within six hours."
      # A member's disk, network or clock is much worse than the others'. Repair it, or replace the member; see
      # DEGRADED MEMBERS in holdfast-server(8).
      - alert: HoldfastMemberDegraded
        expr: max by (namespace, job, member, cause) (holdfast_member_degraded) == 1
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.cause }} of {{ $labels.member }} is much worse than the others'."
      # A node's certificate expires within three weeks. Replace the file, for example with `holdfast cert issue`. No
      # restart is needed.
      - alert: HoldfastCertificateExpiring
        expr: ((holdfast_certificate_expiry_timestamp_seconds
          or last_over_time(holdfast_certificate_expiry_timestamp_seconds[7d]) and on (namespace, job, instance) up{job="holdfast"} == 0)
          > 0) - time() < 21 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within three weeks."
      # A node's certificate has expired, so clients or other nodes refuse to connect. Replace its file.
      - alert: HoldfastCertificateExpired
        expr: ((holdfast_certificate_expiry_timestamp_seconds
          or last_over_time(holdfast_certificate_expiry_timestamp_seconds[7d]) and on (namespace, job, instance) up{job="holdfast"} == 0)
          > 0) < time()
        labels: { severity: critical }
        annotations:
          summary: "A certificate of {{ $labels.instance }} has expired: connections to it fail."
      # A token that was created for more than 14 days ends within a week, or has ended in the last week. Give its clients
      # a new one, and run `holdfast token delete`. If the label identity is empty, `holdfast doctor` names the token.
      - alert: HoldfastTokenExpiring
        expr: min by (namespace, job, identity) (last_over_time(holdfast_token_expiry_timestamp_seconds[15m])
          unless last_over_time(holdfast_token_refused_timestamp_seconds[15m]) > 0)
        labels: { severity: warning }
        annotations:
          summary: 'The token {{ or $labels.identity "that holdfast doctor names" }} ends within a week, or has ended.'
      # Within the last day, a client has sent a token that had expired, and was refused. Give the client a new token,
      # and run `holdfast token delete`. The alert ends an hour after you delete the old token.
      - alert: HoldfastTokenExpiredInUse
        expr: max by (namespace, job, identity) (max_over_time(holdfast_token_refused_timestamp_seconds[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The token {{ or $labels.identity "that holdfast doctor names" }} has expired, and is still sent.'
      # Within the last day, a node replaced its damaged state with another's. No data was lost. Read its log, check its
      # disk and memory, and replace it if the damage recurs.
      - alert: HoldfastStateRepaired
        expr: increase(holdfast_state_repairs_total[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has repaired a damaged state: check its disk and memory."
      # No backup was verified in the last two days. Check the job that runs `holdfast backup`. If another program makes
      # the backups, it must report each success with `POST /snapshot/verified`.
      - alert: HoldfastNoRecentBackup
        expr: time() - max by (namespace, job) (holdfast_last_backup_timestamp_seconds) > 2 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "No backup of the cluster was verified in the last two days."
      # The continuous backup is over a minute behind. Check that `holdfast backup --follow` runs and has disk space,
      # and read its output. If you have switched it off for good, see docs/operations/backup.md.
      - alert: HoldfastBackupLags
        expr: min by (namespace, job) (holdfast_backup_lag_seconds > 0) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The continuous backup is more than a minute behind the cluster."
      # Over 1% of a client's requests are refused, by a limit or with 401 or 403. `holdfast top` names the client and
      # the cause. Slow the client down, raise the limit, or correct its token or its role.
      - alert: HoldfastClientThrottled
        expr: sum by (namespace, job, identity) (rate(holdfast_client_refused_total[5m]))
          / sum by (namespace, job, identity) (rate(holdfast_client_requests_total[5m])) > 0.01
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Requests of {{ or $labels.identity "some clients" }} are refused: run holdfast top.'
      # A node raises the alarm that the label names; see Alarms in holdfast-api(7).
      - alert: HoldfastAlarm
        expr: (holdfast_alarm{alarm!~"network_slow|clock_wrong"}
          or last_over_time(holdfast_alarm{alarm!~"network_slow|clock_wrong"}[1d]) and on (namespace, job, instance) up{job="holdfast"} == 0) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} raises the alarm {{ $labels.alarm }}."
      # Over 1% of a node's requests fail with a status of 500 or above. Look at `holdfast_http_responses_total` and the
      # node's log.
      - alert: HoldfastErrors
        expr: sum by (namespace, job, instance) (rate(holdfast_http_requests_total{code="5xx"}[5m]))
          / sum by (namespace, job, instance) (rate(holdfast_http_requests_total[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail."
