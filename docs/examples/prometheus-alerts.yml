# Prometheus alert rules for mgrepl.  Scrape /metrics of every node in a job named "mgrepl", and
# list this file under rule_files.  With several clusters, give each target a "cluster" label.
groups:
  - name: mgrepl
    rules:
      - alert: MgreplNodeDown
        expr: up{job="mgrepl"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"

      - alert: MgreplNoWritableNode
        expr: max by (cluster) (mgrepl_writable or up{job="mgrepl"} * 0) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node accepts writes"

      - alert: MgreplNodeNotWritable
        expr: mgrepl_writable == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses writes; run mgreplctl doctor on it"

      - alert: MgreplNodeInconsistent
        expr: mgrepl_node_state{state="INCONSISTENT"} == 1
        labels: {severity: critical}
        annotations:
          summary: "The data of {{ $labels.instance }} has diverged from the cluster"

      - alert: MgreplNodeDamaged
        expr: max by (cluster, member) (mgrepl_member_condition{condition="damaged"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "The data files of {{ $labels.member }} are damaged; run mgreplctl doctor"

      - alert: MgreplNodeNeedsAttention
        expr: mgrepl_condition{condition=~"copies_differ|group_went_back|checkpoint_old|volume_unavailable|unfit|missing_files|xid_age|xid_limit|restart_unsafe|key_unsaved|backup_needed|archive_stalled|maintenance_failed"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has condition {{ $labels.condition }}; run mgreplctl doctor"

      - alert: MgreplMemberAbsent
        expr: >
          max by (cluster, member)
          (mgrepl_member_condition{condition=~"silent|evicted|left|missing"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} is absent"

      - alert: MgreplMemberLagging
        expr: max by (cluster, member) (mgrepl_member_behind_seconds) > 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} lags by {{ $value | humanizeDuration }}"

      - alert: MgreplDiskFull
        expr: min by (cluster, member) (mgrepl_member_disk_room_bytes) < 1024 * 1024
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Member {{ $labels.member }} has reached mgrepl.disk_reserve"

      - alert: MgreplFlowControl
        expr: rate(mgrepl_time_held_back_seconds_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Flow control pauses commits for {{ $value | humanizePercentage }} of the time"

      - alert: MgreplLongLockWait
        expr: mgrepl_lock_waiters and mgrepl_longest_lock_wait_seconds > 60
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} sessions on {{ $labels.instance }} wait for a lock, the first for over a minute"

      - alert: MgreplStateTransferFailed
        expr: mgrepl_transfer_failed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The state transfer to {{ $labels.instance }} fails ({{ $labels.cause }})"

      - alert: MgreplWritesetSkipped
        expr: mgrepl_set_aside_total > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} skipped a transaction; see mgrepl.skipped_writesets"

      - alert: MgreplTransactionsMissing
        expr: mgrepl_missing_seqnos > 0
        labels: {severity: critical}
        annotations:
          summary: "A node has transactions that the cluster lacks; run mgreplctl doctor on {{ $labels.instance }}"

      - alert: MgreplSchemaDiffers
        expr: mgrepl_definitions_differ_total > 0
        labels: {severity: warning}
        annotations:
          summary: "DDL had a different result on {{ $labels.instance }}; see its server log"

      - alert: MgreplRowsDiffer
        expr: max by (cluster) (mgrepl_verify_diverged_tables) > 0
        labels: {severity: critical}
        annotations:
          summary: "Rows differ between members; see mgrepl.verify_findings"

      # Keep this threshold well below max_slot_wal_keep_size.
      - alert: MgreplSlotRetainsWal
        expr: mgrepl_slot_retained_bytes > 1024 * 1024 * 1024
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Slot {{ $labels.slot }} retains over 1 GB on {{ $labels.instance }}"

      - alert: MgreplSlotLost
        expr: mgrepl_slot_lost > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has removed WAL that slot {{ $labels.slot }} needs"

      - alert: MgreplManyConflicts
        expr: >
          rate(mgrepl_local_cert_failures_total[5m]) + rate(mgrepl_local_bf_aborts_total[5m])
          > 1 + 0.1 * rate(mgrepl_local_commits_total[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Many transactions on {{ $labels.instance }} lose conflicts with other nodes"

      # Only query nodes of sharded databases have these metrics.
      - alert: MgreplGroupUnreachable
        expr: mgrepl_group_reachable == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use node group {{ $labels.group }}; see mgrepl.stat_groups"

      - alert: MgreplGroupDegraded
        expr: mgrepl_group_members_usable < mgrepl_group_members and mgrepl_group_members_usable > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use all members of node group {{ $labels.group }}; see mgrepl.stat_group_members"

      - alert: MgreplGroupInDoubt
        expr: mgrepl_group_in_doubt > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Unfinished commits hold locks in node group {{ $labels.group }}; see mgrepl.in_doubt"
