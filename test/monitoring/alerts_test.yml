# For "promtool test rules".  In each case, no alert fires at 10 minutes, and exactly the
# expected one fires at 40 minutes.
rule_files: [../../docs/examples/prometheus-alerts.yml]
evaluation_interval: 30s
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="mgrepl",instance="a"}'
        values: 1x10 0x30
      - series: 'mgrepl_writable{instance="b"}'
        values: 1x41
    promql_expr_test:
      - {expr: &firing 'sum without (alertstate, job) (ALERTS{alertstate="firing"})', eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplNodeDown",severity="warning",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'up{job="mgrepl",instance="b"}'
        values: 1x41
      - series: 'mgrepl_writable{job="mgrepl",instance="b"}'
        values: 1x38 0x2
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplNoWritableNode",severity="critical"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_writable{instance="a"}'
        values: 1x7 0x33
      - series: 'mgrepl_writable{instance="b"}'
        values: 1x41
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplNodeNotWritable",severity="warning",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_node_state{instance="a",state="INCONSISTENT"}'
        values: 0x10 1x30
      - series: 'mgrepl_node_state{instance="b",state="SYNCED"}'
        values: 1x41
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplNodeInconsistent",severity="critical",instance="a",state="INCONSISTENT"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_member_condition{instance="a",member="c",condition="evicted"}'
        values: 0x7 1x33
      - series: 'mgrepl_member_condition{instance="b",member="c",condition="missing"}'
        values: 0x7 1x33
      - series: 'mgrepl_member_condition{instance="a",member="b",condition="ok"}'
        values: 1x41
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplMemberAbsent",severity="warning",member="c"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_member_condition{instance="a",member="c",condition="damaged"}'
        values: 0x20 1x20
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplNodeDamaged",severity="critical",member="c"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_condition{condition="copies_differ"}'
        values: 0x20 1x20
      - series: 'mgrepl_condition{condition="drained"}'
        values: 1x41
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplNodeNeedsAttention",severity="warning",condition="copies_differ"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_member_behind_seconds{instance="a",member="c"}'
        values: 20x10 60+60x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplMemberLagging",severity="warning",member="c"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_time_held_back_seconds_total{instance="a"}'
        values: 0+3x10 60+30x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplFlowControl",severity="warning",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_lock_waiters{instance="a"}'
        values: 6x41
      - series: 'mgrepl_longest_lock_wait_seconds{instance="a"}'
        values: 5x10 60+60x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplLongLockWait",severity="warning",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_transfer_failed{instance="a",cause="credentials"}'
        values: 0x10 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplStateTransferFailed",severity="warning",instance="a",cause="credentials"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_set_aside_total{instance="a"}'
        values: 0x10 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplWritesetSkipped",severity="critical",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_missing_seqnos{instance="a"}'
        values: 0x10 13x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplTransactionsMissing",severity="critical",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_definitions_differ_total{instance="a"}'
        values: 0x10 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplSchemaDiffers",severity="warning",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_verify_diverged_tables{instance="a"}'
        values: 0x10 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplRowsDiffer",severity="critical"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_local_commits_total{instance="a"}'
        values: 0+6000x41
      - series: 'mgrepl_local_cert_failures_total{instance="a"}'
        values: 0+300x41
      - series: 'mgrepl_local_bf_aborts_total{instance="a"}'
        values: 0x10 600+600x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplManyConflicts",severity="warning",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_slot_retained_bytes{instance="a",slot="s"}'
        values: 1000000x10 2000000000x30
      - series: 'mgrepl_slot_lost{instance="b",slot="s"}'
        values: 0x10 1x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplSlotRetainsWal",severity="warning",instance="a",slot="s"}'
            value: 1
          - labels: '{alertname="MgreplSlotLost",severity="critical",instance="b",slot="s"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_member_disk_room_bytes{instance="a",member="c"}'
        values: 900000000x10 0x30
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplDiskFull",severity="critical",member="c"}'
            value: 1
  # All nodes are down, so mgrepl_writable has no series.
  - interval: 1m
    input_series:
      - series: 'up{job="mgrepl",instance="a"}'
        values: 1x10 0x30
      - series: 'mgrepl_writable{job="mgrepl",instance="a"}'
        values: 1x10 stale
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplNoWritableNode",severity="critical"}'
            value: 1
          - labels: '{alertname="MgreplNodeDown",severity="warning",instance="a"}'
            value: 1
  - interval: 1m
    input_series:
      - series: 'mgrepl_group_reachable{instance="a",group="g"}'
        values: 1x10 0x30
      - series: 'mgrepl_group_members{instance="a",group="i"}'
        values: 3x40
      - series: 'mgrepl_group_members_usable{instance="a",group="i"}'
        values: 3x8 2x31
      - series: 'mgrepl_group_in_doubt{instance="a",group="h"}'
        values: 0x8 1x31
    promql_expr_test:
      - {expr: *firing, eval_time: 10m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - labels: '{alertname="MgreplGroupUnreachable",severity="critical",instance="a",group="g"}'
            value: 1
          - labels: '{alertname="MgreplGroupDegraded",severity="warning",instance="a",group="i"}'
            value: 1
          - labels: '{alertname="MgreplGroupInDoubt",severity="warning",instance="a",group="h"}'
            value: 1
