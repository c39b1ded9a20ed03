# promtool test rules holdfast-alerts-test.yml
rule_files: [holdfast-alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - { series: 'holdfast_is_leader{job="holdfast",instance="a"}', values: "1x8 0x20" }
      - { series: 'holdfast_is_leader{job="holdfast",instance="b"}', values: "0x28" }
      - { series: 'holdfast_member_silence_seconds{job="holdfast",instance="a",member="c"}', values: "0x2 60x26" }
      - { series: 'holdfast_alarm{job="holdfast",instance="a",alarm="no_space"}', values: "0x4 1x24" }
      - { series: 'holdfast_space_low{job="holdfast",instance="a"}', values: "1x28" }
      - { series: 'holdfast_fewer_copies_seconds{job="holdfast",instance="a"}', values: "0+15x28" }
      - { series: 'holdfast_voters_may_fail{job="holdfast",instance="a"}', values: "1x3 0x25" }
      - { series: 'holdfast_members{job="holdfast",instance="a",kind="voter"}', values: "3x28" }
    alert_rule_test:
      - { eval_time: 5m, alertname: HoldfastNoVoterMayFail, exp_alerts: [] }
      - eval_time: 7m
        alertname: HoldfastNoVoterMayFail
        exp_alerts:
          - exp_labels: { severity: warning, job: holdfast }
            exp_annotations:
              summary: "The cluster cannot afford another failure; holdfast doctor says which and why."
      - { eval_time: 1m, alertname: HoldfastFewerCopies, exp_alerts: [] }
      - eval_time: 2m
        alertname: HoldfastFewerCopies
        exp_alerts:
          - exp_labels: { severity: critical, job: holdfast }
            exp_annotations:
              summary: "The witness has stood in for a node for 2m 0s: new writes have fewer copies, and no other node may fail."
      - { eval_time: 1m, alertname: HoldfastNoLeader, exp_alerts: [] }
      - eval_time: 4m
        alertname: HoldfastNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: holdfast }
            exp_annotations:
              summary: "The cluster has no leader: writes and linearizable reads fail."
      - eval_time: 1m45s
        alertname: HoldfastMemberSilent
        exp_alerts:
          - exp_labels: { severity: warning, job: holdfast, member: c }
            exp_annotations:
              summary: "Member c is silent: one redundant copy less."
      - { eval_time: 30s, alertname: HoldfastAlarm, exp_alerts: [] }
      - eval_time: 2m
        alertname: HoldfastAlarm
        exp_alerts:
          - exp_labels: { severity: critical, job: holdfast, instance: a, alarm: no_space }
            exp_annotations: { summary: "a raises the alarm no_space." }
      - eval_time: 6m
        alertname: HoldfastStorageFilling
        exp_alerts:
          - exp_labels: { severity: warning, job: holdfast, instance: a }
            exp_annotations: { summary: "a is near its quota, or short of disk space." }
  - interval: 1m
    input_series:
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{instance="a"}', values: "86400x9" }
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{instance="b"}', values: "0x9" }
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{instance="c"}', values: "9e6x9" }
      - { series: 'holdfast_member_degraded{instance="a",member="c",cause="clock"}', values: "1x9" }
      - { series: 'holdfast_member_degraded{instance="b",member="c",cause="clock"}', values: "1x9" }
      - { series: 'holdfast_state_free_bytes{instance="a"}', values: "1e9-1e7x40" }
      - { series: 'holdfast_state_free_bytes{instance="b"}', values: "1e9-1e6x40" }
    alert_rule_test:
      - eval_time: 1m
        alertname: HoldfastCertificateExpiring
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: "A certificate of a expires within three weeks." }
      - eval_time: 1m
        alertname: HoldfastMemberDegraded
        exp_alerts:
          - exp_labels: { severity: warning, member: c, cause: clock }
            exp_annotations: { summary: "The clock of c is much worse than the others'." }
      - eval_time: 35m
        alertname: HoldfastDiskFilling
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: "a has no space left, now or within six hours." }
  - interval: 1m
    input_series:
      - { series: 'holdfast_state_repairs_total{instance="a"}', values: "0x4 1x4" }
      - { series: 'holdfast_state_repairs_total{instance="b"}', values: "3x9" }
    alert_rule_test:
      - { eval_time: 3m, alertname: HoldfastStateRepaired, exp_alerts: [] }
      - eval_time: 8m
        alertname: HoldfastStateRepaired
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: "a has repaired a damaged state: check its disk and memory." }
  - interval: 1m
    input_series: # the test's clock begins at 0; b lags, and does not know of the latest backup
      - { series: 'holdfast_last_backup_timestamp_seconds{job="daily",instance="a"}', values: "-86400x70" }
      - { series: 'holdfast_last_backup_timestamp_seconds{job="daily",instance="b"}', values: "-180000x70" }
      - { series: 'holdfast_last_backup_timestamp_seconds{job="failing",instance="c"}', values: "-180000x70" }
    alert_rule_test:
      - { eval_time: 50m, alertname: HoldfastNoRecentBackup, exp_alerts: [] }
      - eval_time: 65m
        alertname: HoldfastNoRecentBackup
        exp_alerts:
          - exp_labels: { severity: warning, job: failing }
            exp_annotations: { summary: "No backup of the cluster was verified in the last two days." }
  - interval: 1m
    input_series: # b is cut off from the node that serves the backup; d has just started
      - { series: 'holdfast_backup_lag_seconds{job="following",instance="a"}', values: "0.2x10" }
      - { series: 'holdfast_backup_lag_seconds{job="following",instance="b"}', values: "1+60x10" }
      - { series: 'holdfast_backup_lag_seconds{job="stopped",instance="c"}', values: "1+60x10" }
      - { series: 'holdfast_backup_lag_seconds{job="stopped",instance="d"}', values: "0x10" }
      - { series: 'holdfast_backup_lag_seconds{job="without",instance="e"}', values: "0x10" }
    alert_rule_test:
      - { eval_time: 1m, alertname: HoldfastBackupLags, exp_alerts: [] }
      - eval_time: 3m
        alertname: HoldfastBackupLags
        exp_alerts:
          - exp_labels: { severity: warning, job: stopped }
            exp_annotations: { summary: "The continuous backup is more than a minute behind the cluster." }
  - interval: 1m
    input_series: # web has one burst, and batch loses very few requests
      - { series: 'holdfast_client_requests_total{identity="search",instance="a"}', values: "0+600x20" }
      - { series: 'holdfast_client_refused_total{identity="search",instance="a"}', values: "0+60x20" }
      - { series: 'holdfast_client_requests_total{instance="a"}', values: "0+600x20" }
      - { series: 'holdfast_client_refused_total{instance="a"}', values: "0+60x20" }
      - { series: 'holdfast_client_requests_total{identity="web",instance="a"}', values: "0+600x20" }
      - { series: 'holdfast_client_refused_total{identity="web",instance="a"}', values: "0 0 500x18" }
      - { series: 'holdfast_client_requests_total{identity="batch",instance="a"}', values: "0+600x20" }
      - { series: 'holdfast_client_refused_total{identity="batch",instance="a"}', values: "0+1x20" }
    alert_rule_test:
      - { eval_time: 5m, alertname: HoldfastClientThrottled, exp_alerts: [] }
      - eval_time: 15m
        alertname: HoldfastClientThrottled
        exp_alerts:
          - exp_labels: { severity: warning, identity: search }
            exp_annotations: { summary: "Requests of search are refused: run holdfast top." }
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "Requests of some clients are refused: run holdfast top." }
  - interval: 1m
    input_series: # a healthy cluster must not hide the others of the same name
      - { series: 'up{namespace="healthy",job="holdfast",instance="a"}', values: "1x5" }
      - { series: 'holdfast_ready{namespace="healthy",job="holdfast",instance="a"}', values: "1x5" }
      - { series: 'holdfast_is_leader{namespace="healthy",job="holdfast",instance="a"}', values: "1x5" }
      - { series: 'up{namespace="down",job="holdfast",instance="b"}', values: "0x5" }
      - { series: 'up{namespace="unready",job="holdfast",instance="c"}', values: "1x5" }
      - { series: 'holdfast_ready{namespace="unready",job="holdfast",instance="c"}', values: "0x5" }
      - { series: 'holdfast_is_leader{namespace="unready",job="holdfast",instance="c"}', values: "0x5" }
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{instance="a"}', values: "0x5" }
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{instance="c"}', values: "90x5" }
    promql_expr_test:
      - eval_time: 3m
        expr: count by (alertname, namespace, instance) (ALERTS{severity="critical",alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HoldfastNoNodeServes",namespace="down"}', value: 1 }
          - { labels: '{alertname="HoldfastNoNodeServes",namespace="unready"}', value: 1 }
          - { labels: '{alertname="HoldfastNoLeader",namespace="down"}', value: 1 }
          - { labels: '{alertname="HoldfastNoLeader",namespace="unready"}', value: 1 }
          - { labels: '{alertname="HoldfastCertificateExpired",instance="c"}', value: 1 }
      - eval_time: 15m # all targets are gone
        expr: count by (alertname, job) (ALERTS{severity="critical",alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HoldfastNoNodeServes",job="holdfast"}', value: 1 }
  - interval: 1m
    input_series:
      - { series: 'holdfast_prefix_quota_fullest_percent{job="holdfast",instance="a"}', values: "89x9 90x9" }
      - { series: 'holdfast_prefix_quota_fullest_percent{job="holdfast",instance="b"}', values: "89x9 90x9" }
    alert_rule_test:
      - { eval_time: 9m, alertname: HoldfastQuotaFilling, exp_alerts: [] }
      - eval_time: 16m
        alertname: HoldfastQuotaFilling
        exp_alerts:
          - exp_labels: { severity: warning, job: holdfast }
            exp_annotations: { summary: "A prefix has used 90 % of its quota: holdfast doctor names it." }

  # No alert ends when the failure that it warns of has happened.
  - interval: 1m
    input_series: # each certificate expires, and its scrapes fail; b's is renewed, and c is no target any more
      - { series: 'up{job="holdfast",instance="a"}', values: "1x9 0x60" }
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="a"}', values: "600x9 stale" }
      - { series: 'up{job="holdfast",instance="b"}', values: "1x9 0x9 1x50" }
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="b"}', values: "600x9 stale _x9 9e6x50" }
      - { series: 'up{job="holdfast",instance="c"}', values: "1x9 0x9 stale" }
      - { series: 'holdfast_certificate_expiry_timestamp_seconds{job="holdfast",instance="c"}', values: "600x9 stale" }
    promql_expr_test:
      - eval_time: 1h
        expr: count by (alertname, instance) (ALERTS{alertstate="firing",alertname=~"Holdfast(Certificate.*)"})
        exp_samples:
          - { labels: '{alertname="HoldfastCertificateExpiring",instance="a"}', value: 1 }
          - { labels: '{alertname="HoldfastCertificateExpired",instance="a"}', value: 1 }
  - interval: 1m
    input_series: # app ends unused, and ci is sent after its end; the node restarts; b's scraper may not know the names
      - { series: 'holdfast_token_expiry_timestamp_seconds{job="holdfast",instance="a",identity="app"}', values: "600x19 stale _x4 600x9 stale" }
      - { series: 'holdfast_token_refused_timestamp_seconds{job="holdfast",instance="a",identity="app"}', values: "0x19 stale _x4 0x9 stale" }
      - { series: 'holdfast_token_expiry_timestamp_seconds{job="holdfast",instance="a",identity="ci"}', values: "_x9 60x9 stale" }
      - { series: 'holdfast_token_refused_timestamp_seconds{job="holdfast",instance="a",identity="ci"}', values: "_x9 500x9 stale" }
      - { series: 'holdfast_token_expiry_timestamp_seconds{job="holdfast",instance="b"}', values: "600x1 stale" }
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastTokenExpiring
        exp_alerts:
          - &app
            exp_labels: { severity: warning, job: holdfast, identity: app }
            exp_annotations: { summary: "The token app ends within a week, or has ended." }
          - exp_labels: { severity: warning, job: holdfast }
            exp_annotations: { summary: "The token that holdfast doctor names ends within a week, or has ended." }
      - { eval_time: 5m, alertname: HoldfastTokenExpiredInUse, exp_alerts: [] }
      - { eval_time: 23m, alertname: HoldfastTokenExpiring, exp_alerts: [*app] }
      - eval_time: 1h
        alertname: HoldfastTokenExpiredInUse
        exp_alerts:
          - exp_labels: { severity: warning, job: holdfast, identity: ci }
            exp_annotations: { summary: "The token ci has expired, and is still sent." }
      - { eval_time: 1h, alertname: HoldfastTokenExpiring, exp_alerts: [] }
      - { eval_time: 90m, alertname: HoldfastTokenExpiredInUse, exp_alerts: [] }
  - interval: 1m
    input_series: # the disks of a and b fill up, and b dies; c had its alarm only earlier; w is a witness
      - { series: 'holdfast_state_free_bytes{job="holdfast",instance="a"}', values: "1e9-1e8x9 4096x120" }
      - { series: 'up{job="holdfast",instance="b"}', values: "1x9 0x120" }
      - { series: 'holdfast_space_low{job="holdfast",instance="b"}', values: "1x9 stale" }
      - { series: 'holdfast_alarm{job="holdfast",instance="b",alarm="no_space"}', values: "1x9 stale" }
      - { series: 'up{job="holdfast",instance="c"}', values: "1x9 0x120" }
      - { series: 'holdfast_alarm{job="holdfast",instance="c",alarm="no_space"}', values: "1x5 0x3 stale" }
      - { series: 'holdfast_state_free_bytes{job="holdfast",instance="w"}', values: "0x130" }
      - { series: 'holdfast_is_witness{job="holdfast",instance="w"}', values: "1x130" }
    promql_expr_test:
      - eval_time: 2h
        expr: count by (alertname, instance) (ALERTS{alertstate="firing",alertname=~"Holdfast(DiskFilling|StorageFilling|Alarm)"})
        exp_samples:
          - { labels: '{alertname="HoldfastDiskFilling",instance="a"}', value: 1 }
          - { labels: '{alertname="HoldfastStorageFilling",instance="b"}', value: 1 }
          - { labels: '{alertname="HoldfastAlarm",instance="b"}', value: 1 }
  - interval: 1m
    input_series: # c is down, and then b too, so a no longer leads
      - { series: 'holdfast_is_leader{job="holdfast",instance="a"}', values: "1x9 0x20" }
      - { series: 'holdfast_voters_may_fail{job="holdfast",instance="a"}', values: "0x9 NaN NaN NaN NaN NaN" }
      - { series: 'holdfast_members{job="holdfast",instance="a",kind="voter"}', values: "3x30" }
      - { series: 'holdfast_member_silence_seconds{job="holdfast",instance="a",member="a"}', values: "0x30" }
      - { series: 'holdfast_member_silence_seconds{job="holdfast",instance="a",member="c"}', values: "60+60x30" }
    promql_expr_test:
      - eval_time: 11m
        expr: count by (alertname, member) (ALERTS{alertstate="firing",alertname=~"Holdfast(NoVoterMayFail|MemberSilent)"})
        exp_samples:
          - { labels: '{alertname="HoldfastNoVoterMayFail"}', value: 1 }
          - { labels: '{alertname="HoldfastMemberSilent",member="c"}', value: 1 }
  - interval: 1m
    input_series: # only the leader's view of a member counts while there is one
      - { series: 'holdfast_is_leader{job="holdfast",instance="a"}', values: "1x9" }
      - { series: 'holdfast_voters_may_fail{job="holdfast",instance="a"}', values: "1x9" }
      - { series: 'holdfast_members{job="holdfast",instance="a",kind="voter"}', values: "3x9" }
      - { series: 'holdfast_member_silence_seconds{job="holdfast",instance="a",member="c"}', values: "0x9" }
      - { series: 'holdfast_member_silence_seconds{job="holdfast",instance="b",member="c"}', values: "90x9" }
    promql_expr_test:
      - eval_time: 8m
        expr: count by (alertname) (ALERTS{alertstate="firing",alertname=~"Holdfast(NoVoterMayFail|MemberSilent|NoLeader)"})
        exp_samples: []
  - interval: 1m
    input_series: # a slow disk stalls, so that no write ends
      - { series: 'holdfast_log_write_seconds_bucket{job="holdfast",instance="a",le="0.25"}', values: "0x30" }
      - { series: 'holdfast_log_write_seconds_bucket{job="holdfast",instance="a",le="+Inf"}', values: "0+60x9 540x20" }
      - { series: 'holdfast_alarm{job="holdfast",instance="a",alarm="disk_stalled"}', values: "0x9 1x20" }
    promql_expr_test:
      - eval_time: 9m
        expr: count by (alertname) (ALERTS{alertstate="firing",alertname=~"Holdfast(SlowLog)"})
        exp_samples:
          - { labels: '{alertname="HoldfastSlowLog"}', value: 1 }
      - eval_time: 16m
        expr: count by (alertname) (ALERTS{alertstate="firing",alertname=~"Holdfast(SlowLog)"})
        exp_samples:
          - { labels: '{alertname="HoldfastSlowLog"}', value: 1 }
  - interval: 1m
    input_series: # the nodes restart
      - { series: 'holdfast_state_repairs_total{job="holdfast",instance="a"}', values: "0x4 1x4 stale _x4 1x60" }
      - { series: 'holdfast_backup_lag_seconds{job="holdfast",instance="a"}', values: "1+60x9 stale _x4 901+60x60" }
    promql_expr_test:
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertstate="firing",alertname=~"Holdfast(StateRepaired|BackupLags)"})
        exp_samples:
          - { labels: '{alertname="HoldfastStateRepaired"}', value: 1 }
          - { labels: '{alertname="HoldfastBackupLags"}', value: 1 }
