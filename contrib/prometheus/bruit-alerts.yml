# Alerts for clusters of bruit. docs/monitoring.md has an entry for each, with what to check and what to do.
#
# Every agent reports what it sees itself, so most alerts look for the worst value among all agents of a job. Those with
# the severity `critical` are meant to wake somebody up.
groups:
  - name: bruit
    rules:
      - alert: BruitAgentDown
        expr: up{job=~"bruit.*"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The agent at {{ $labels.instance }} does not answer
          runbook: docs/monitoring.md#bruitagentdown

      - alert: BruitNoTargets
        # Prometheus forgets discovered targets when it restarts. Without targets, no other alert could fire.
        expr: >-
          (count by (job) (last_over_time(up{job=~"bruit.*"}[1d])) unless on (job) up)
          or on () absent(up{job=~"bruit.*"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus finds no agent of {{ or $labels.job "any cluster" }}
          runbook: docs/monitoring.md#bruitnotargets

      - alert: BruitMemberFailed
        expr: max by (job, zone) (bruit_members{state="dead"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} members of {{ $labels.job }} have failed in the zone '{{ $labels.zone }}'"
          runbook: docs/monitoring.md#bruitmemberfailed

      # Agents forget a dead member after `down_retention`, which ends BruitMemberFailed. These three rules remember it.
      # They read their own last values by `last_over_time`, which bridges a time in which Prometheus was down.
      - record: job:bruit_members:up
        expr: max by (job) (sum by (job, instance) (bruit_members{state=~"alive|suspect"}))

      # The size of the cluster before an agent forgot a dead member: it had fewer dead ones, and no more in other states.
      # A member that returns or is removed changes to another state. The rule keeps its value until that many members are
      # up, or as many as before the failure, or as at any time in the last day. Otherwise it is 0.
      - record: job:bruit_members:before_loss
        expr: |
          (
            last_over_time(job:bruit_members:before_loss[1d]) > 0
            or max by (job) (
              sum by (job, instance) (bruit_members{state!="left"} offset 1m)
              and sum by (job, instance) (bruit_members{state="dead"})
                < sum by (job, instance) (bruit_members{state="dead"} offset 1m)
              and sum by (job, instance) (bruit_members{state!="dead"})
                <= sum by (job, instance) (bruit_members{state!="dead"} offset 1m)
            )
          ) > job:bruit_members:up
          and job:bruit_members:up < last_over_time(job:bruit_members:before_failure[1d])
          and job:bruit_members:up < max_over_time(job:bruit_members:up[1d])
          or 0 * job:bruit_members:up

      # The members that are up. The value does not fall while one is dead, unreachable or missing. So a successor with
      # another name makes up for a dead member, although the agents count both for a while.
      - record: job:bruit_members:before_failure
        expr: |
          last_over_time(job:bruit_members:before_failure[1d]) > job:bruit_members:up
          and (max by (job) (bruit_members{state=~"dead|unreachable"}) > 0 or job:bruit_members:before_loss > 0)
          or job:bruit_members:up

      - alert: BruitMemberMissing
        expr: last_over_time(job:bruit_members:up[1h]) and last_over_time(job:bruit_members:before_loss[1h]) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: A failed member of {{ $labels.job }} has not come back; {{ $value }} are up
          runbook: docs/monitoring.md#bruitmembermissing

      - alert: BruitSplit
        # Prometheus reaches more members than one of them sees. This also holds when the sides have forgotten each other.
        expr: |
          min by (job) (sum by (job, instance) (bruit_members{state=~"alive|suspect"}) and on (job, instance) bruit_joined == 1)
            < count by (job) (bruit_joined == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} is split: an agent sees only {{ $value }} of the members that run"
          runbook: docs/monitoring.md#bruitsplit

      - alert: BruitZoneUnreachable
        expr: max by (job, zone) (bruit_members{state="unreachable"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Agents of {{ $labels.job }} cannot reach the zone '{{ $labels.zone }}'"
          runbook: docs/monitoring.md#bruitzoneunreachable

      - alert: BruitMinority
        expr: bruit_majority == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The agent at {{ $labels.instance }} sees no majority of the voters
          runbook: docs/monitoring.md#bruitminority

      - alert: BruitFenceExpired
        expr: bruit_fence_remaining_seconds == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The agent at {{ $labels.instance }} has no valid fence
          runbook: docs/monitoring.md#bruitfenceexpired

      - alert: BruitLoopStuck
        expr: bruit_last_round_age_seconds > 5
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The event loop of the agent at {{ $labels.instance }} stands still
          runbook: docs/monitoring.md#bruitloopstuck

      - alert: BruitLongRounds
        expr: increase(bruit_loop_long_rounds_total[10m]) >= 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The event loop of the agent at {{ $labels.instance }} has rounds of more than 10 ms
          runbook: docs/monitoring.md#bruitlongrounds

      - alert: BruitNotJoined
        expr: bruit_joined == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The agent at {{ $labels.instance }} is not a member of a cluster
          runbook: docs/monitoring.md#bruitnotjoined

      - alert: BruitMembersDisagree
        expr: |
          max by (job) (sum by (job, instance) (bruit_members{state=~"alive|suspect"}))
            - min by (job) (sum by (job, instance) (bruit_members{state=~"alive|suspect"})) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Agents of {{ $labels.job }} see different numbers of members; the cluster may be split
          runbook: docs/monitoring.md#bruitmembersdisagree

      - alert: BruitUnhealthy
        expr: bruit_health_score >= 3
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The agent at {{ $labels.instance }} gets too few answers in time
          runbook: docs/monitoring.md#bruitunhealthy

      - alert: BruitLimitNearlyReached
        expr: |
          bruit_limit_used{limit=~"members|text_bytes|topics|state_keys|state_bytes|watches|averages"}
            / bruit_limit_max > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "limits.{{ $labels.limit }} is used to {{ $value | humanizePercentage }} at {{ $labels.instance }}"
          runbook: docs/monitoring.md#bruitlimitnearlyreached

      - alert: BruitRumorsLost
        expr: increase(bruit_rumors_lost_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Rumors did not reach the agent at {{ $labels.instance }}
          runbook: docs/monitoring.md#bruitrumorslost

      - alert: BruitRumorsLate
        expr: |
          histogram_quantile(0.99, sum by (job, le) (rate(bruit_rumor_age_seconds_bucket{class="urgent"}[10m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "1 % of the urgent rumors of {{ $labels.job }} take longer than {{ $value | humanizeDuration }}"
          runbook: docs/monitoring.md#bruitrumorslate

      - alert: BruitDatagramsLost
        # Without the label `counter`, all these counters of an instance would have the same labels after `rate`.
        expr: >-
          sum by (job, instance) (rate(
          label_replace({__name__=~"bruit_loop_(kernel_drops|lost_.*)_total"}, "counter", "$1", "__name__", "(.*)")[5m:])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The host of {{ $labels.instance }} loses {{ $value | humanize }} datagrams a second"
          runbook: docs/monitoring.md#bruitdatagramslost

      - alert: BruitKeysInConflict
        expr: max by (job) (bruit_conflicts) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} shared keys of {{ $labels.job }} are in conflict"
          runbook: docs/monitoring.md#bruitkeysinconflict

      - alert: BruitStateNotStored
        # The second part finds a disk that hangs: changes wait, and no attempt ends.
        expr: >-
          bruit_storage_failing == 1
          or (max_over_time(bruit_storage_current[5m]) == 0 and increase(bruit_storage_snapshots_total[5m]) == 0)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The agent at {{ $labels.instance }} cannot write to its data folder
          runbook: docs/monitoring.md#bruitstatenotstored

      - alert: BruitWritesDropped
        # The second part finds writes that were dropped before the first scrape, as after the restore of a backup.
        expr: >-
          increase(bruit_state_writes_dropped_total[1h]) > 0
          or (bruit_state_writes_dropped_total > 0 and bruit_uptime_seconds < 3600)
        labels:
          severity: critical
        annotations:
          summary: The agent at {{ $labels.instance }} has dropped writes of shared keys
          runbook: docs/monitoring.md#bruitwritesdropped

      - alert: BruitFoldWaits
        expr: max by (job) (bruit_fold_waits) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The shared keys of {{ $labels.job }} need room, and wait for a member
          runbook: docs/monitoring.md#bruitfoldwaits
