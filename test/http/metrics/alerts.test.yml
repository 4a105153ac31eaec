# promtool test rules test/http/metrics/alerts.test.yml
# Each check lists all alerts that fire at its time.
# `5x9` is ten samples of 5, and `_x5` five scrapes without the series.
rule_files: [../../../docs/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: the first job of a type fails between two scrapes, and a later one does
    interval: 1m
    input_series:
      - {
          series: 'polaris_job_last_failure_timestamp_seconds{job_type="exec",instance="n1"}',
          values: _x5 270x24 1790x10,
        }
      - {
          series: 'polaris_job_last_failure_timestamp_seconds{job_type="exec",instance="n2"}',
          values: _x5 270x24 1790x10,
        }
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PolarisJobFailed"}', value: 1 }
      - expr: *firing
        eval_time: 19m
        exp_samples:
          - { labels: '{alertname="PolarisJobFailed"}', value: 1 }
      - { expr: *firing, eval_time: 20m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="PolarisJobFailed"}', value: 1 }

  - name: a node that restarts does not report an old failure again
    interval: 1m
    input_series:
      - { series: 'polaris_job_last_failure_timestamp_seconds{job_type="exec"}', values: 0x20 stale _x9 0x10 }
    promql_expr_test:
      - { expr: *firing, eval_time: 32m, exp_samples: [] }

  - name: points and partitions of unfinished jobs fail
    interval: 1m
    input_series:
      - { series: 'polaris_points{job_type="exec",state="failed"}', values: 0 3 3 0 }
      - { series: 'polaris_partitions{job_type="exec",state="failed"}', values: 0 0 1 0 }
    promql_expr_test:
      - { expr: *firing, eval_time: 0m, exp_samples: [] }
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - { labels: '{alertname="PolarisFailedPoints"}', value: 1 }
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="PolarisFailedPoints"}', value: 1 }
          - { labels: '{alertname="PolarisFailedPartitions"}', value: 1 }
      - { expr: *firing, eval_time: 3m, exp_samples: [] }

  - name: a job waits for rows of a quiet stream, beside a paused one with open points
    interval: 1m
    input_series:
      - { series: 'polaris_jobs{job_type="exec",state="running"}', values: 1x90 }
      - { series: 'polaris_jobs_due{job_type="exec",state="running"}', values: 0x60 1 0x28 }
      - { series: 'polaris_points{job_type="exec",state="open"}', values: 100x90 }
      - { series: 'polaris_points_covered_total{job_type="exec"}', values: 5x61 6x28 }
    promql_expr_test:
      - { expr: *firing, eval_time: 60m, exp_samples: [] }
      - { expr: *firing, eval_time: 61m, exp_samples: [] }
      - { expr: *firing, eval_time: 90m, exp_samples: [] }

  - name: a due job stops covering points
    interval: 1m
    input_series:
      - { series: 'polaris_jobs_due{job_type="exec",state="running"}', values: 1x110 }
      - { series: 'polaris_points_covered_total{job_type="exec"}', values: 0+1x40 40x69 }
    promql_expr_test:
      - { expr: *firing, eval_time: 40m, exp_samples: [] }
      - { expr: *firing, eval_time: 95m, exp_samples: [] }
      - expr: *firing
        eval_time: 105m
        exp_samples:
          - { labels: '{alertname="PolarisStandstill"}', value: 1 }

  - name: a due job never covers a point
    interval: 1m
    input_series:
      - { series: 'polaris_jobs_due{job_type="exec",state="running"}', values: 1x30 }
    promql_expr_test:
      - { expr: *firing, eval_time: 29m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="PolarisStandstill"}', value: 1 }

  - name: the only worker is for other jobs, before and after a job becomes due
    interval: 1m
    input_series:
      - { series: "polaris_slots", values: 1x30 }
      - { series: 'polaris_jobs_without_worker{job_type="exec"}', values: 0x19 1x10 }
      - { series: 'polaris_jobs{job_type="exec",state="pending"}', values: 1x30 }
      - { series: 'polaris_jobs_due{job_type="exec",state="pending"}', values: 0x19 1x10 }
    promql_expr_test:
      - { expr: *firing, eval_time: 19m, exp_samples: [] }
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="PolarisNoWorkers"}', value: 1 }

  - name: one node is down, and then no node knows a leader
    interval: 1m
    input_series:
      - { series: 'up{job="polaris",instance="n1"}', values: 1 0x5 }
      - { series: 'up{job="polaris",instance="n2"}', values: 1x6 }
      - { series: 'polaris_raft_has_leader{instance="n2"}', values: 1 0x5 }
      - { series: 'polaris_raft_has_leader{instance="n3"}', values: 1x2 0x3 }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m, exp_samples: [] }
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="PolarisNodeDown"}', value: 1 }
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="PolarisNodeDown"}', value: 1 }
          - { labels: '{alertname="PolarisNoLeader"}', value: 1 }

  - name: all nodes are down
    interval: 1m
    input_series:
      - { series: 'up{job="polaris",instance="n1"}', values: 1 1 0x9 }
      - { series: "polaris_raft_has_leader", values: 1 1 stale }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="PolarisNodeDown"}', value: 1 }
          - { labels: '{alertname="PolarisNoLeader"}', value: 1 }

  - name: one election, and then one per minute
    interval: 1m
    input_series:
      - { series: "polaris_raft_term", values: 1x9 2x9 3+1x10 }
    promql_expr_test:
      - { expr: *firing, eval_time: 19m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="PolarisElections"}', value: 1 }

  - name: a member trails
    interval: 1m
    input_series:
      - { series: 'polaris_raft_trailing_entries{member="n2"}', values: 20000 0 20000x6 }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="PolarisMemberTrails"}', value: 1 }

  - name: syncs become slow
    interval: 1m
    input_series:
      - { series: 'polaris_store_sync_duration_seconds_bucket{le="0.1"}', values: 0+60x10 600x9 }
      - { series: 'polaris_store_sync_duration_seconds_bucket{le="1"}', values: 0+60x20 }
      - { series: 'polaris_store_sync_duration_seconds_bucket{le="+Inf"}', values: 0+60x20 }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="PolarisSlowDisk"}', value: 1 }

  - name: a disk is low, and then full
    interval: 1m
    input_series:
      - { series: "polaris_disk_size_bytes", values: 1e10x20 }
      - { series: "polaris_disk_room_bytes", values: 5e9x5 1e9x9 0x4 }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="PolarisDiskLow"}', value: 1 }
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="PolarisDiskLow"}', value: 1 }
          - { labels: '{alertname="PolarisDiskFull"}', value: 1 }

  - name: a disk fills within a day
    interval: 1m
    input_series:
      - { series: "polaris_disk_size_bytes", values: 1e11x40 }
      - { series: "polaris_disk_free_bytes", values: 30000000000-100000000x40 }
      - { series: "polaris_disk_room_bytes", values: 29000000000-100000000x40 }
    promql_expr_test:
      - { expr: *firing, eval_time: 20m, exp_samples: [] }
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="PolarisDiskFilling"}', value: 1 }

  - name: a job pauses itself, and its schedule skips until it is resumed
    interval: 1m
    input_series:
      - { series: 'polaris_jobs_self_paused{job_type="exec"}', values: 0x4 1x14 0x80 }
      - { series: 'polaris_schedule_skipped_total{namespace="default",schedule="hourly"}', values: 3x14 4x85 }
    promql_expr_test:
      - { expr: *firing, eval_time: 8m, exp_samples: [] }
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="PolarisJobPaused"}', value: 1 }
          - { labels: '{alertname="PolarisScheduleSkips"}', value: 1 }
      - { expr: *firing, eval_time: 90m, exp_samples: [] }
