# Tests of the alerts: `promtool test rules bruit-alerts-test.yml`.
rule_files:
  - bruit-alerts.yml
evaluation_interval: 1m

tests:
  # One of three agents loses contact: the others see it as dead.
  - interval: 1m
    input_series:
      - series: up{job="bruit", instance="a"}
        values: 1x20
      - series: up{job="bruit", instance="c"}
        values: 1x4 0x15
      - series: bruit_members{job="bruit", instance="a", zone="eu", state="dead"}
        values: 0x4 1x15
      - series: bruit_members{job="bruit", instance="b", zone="eu", state="dead"}
        values: 0x4 1x15
    alert_rule_test:
      - eval_time: 4m
        alertname: BruitMemberFailed
      - eval_time: 7m
        alertname: BruitMemberFailed
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit, zone: eu }
            exp_annotations:
              summary: "1 members of bruit have failed in the zone 'eu'"
              runbook: docs/operations.md#bruitmemberfailed
      - eval_time: 10m
        alertname: BruitAgentDown
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit, instance: c }
            exp_annotations:
              summary: The agent at c does not answer
              runbook: docs/operations.md#bruitagentdown

  # Two halves of a cluster that do not know each other: each agent is content, but they disagree.
  - interval: 1m
    input_series:
      - series: bruit_members{job="bruit", instance="a", zone="", state="alive"}
        values: 3x20
      - series: bruit_members{job="bruit", instance="b", zone="", state="alive"}
        values: 2x20
    alert_rule_test:
      - eval_time: 10m
        alertname: BruitMembersDisagree
        exp_alerts:
          - exp_labels: { severity: warning, job: bruit }
            exp_annotations:
              summary: Agents of bruit see different numbers of members; the cluster may be split
              runbook: docs/operations.md#bruitmembersdisagree

  # A limit that only keeps old data for a while may be full.
  - interval: 1m
    input_series:
      - series: bruit_limit_used{job="bruit", instance="a", limit="rumors"}
        values: 1024x20
      - series: bruit_limit_max{job="bruit", instance="a", limit="rumors"}
        values: 1024x20
      - series: bruit_limit_used{job="bruit", instance="a", limit="state_keys"}
        values: 900x20
      - series: bruit_limit_max{job="bruit", instance="a", limit="state_keys"}
        values: 1000x20
    alert_rule_test:
      - eval_time: 15m
        alertname: BruitLimitNearlyReached
        exp_alerts:
          - exp_labels: { severity: warning, job: bruit, instance: a, limit: state_keys }
            exp_annotations:
              summary: limits.state_keys is used to 90% at a
              runbook: docs/operations.md#bruitlimitnearlyreached

  # Several counters of one agent count together.
  - interval: 1m
    input_series:
      - series: bruit_loop_kernel_drops_total{job="bruit", instance="a"}
        values: 0+60x30
      - series: bruit_loop_lost_full_total{job="bruit", instance="a"}
        values: 0+60x30
    alert_rule_test:
      - eval_time: 25m
        alertname: BruitDatagramsLost
        exp_alerts:
          - exp_labels: { severity: warning, job: bruit, instance: a }
            exp_annotations:
              summary: The host of a loses 2 datagrams a second
              runbook: docs/operations.md#bruitdatagramslost

  # The disk of `full` fails, and that of `hangs` does not answer. A quiet agent and a busy one are in order.
  - interval: 1m
    input_series:
      - series: bruit_storage_failing{job="bruit", instance="full"}
        values: 0x4 1x15
      - series: bruit_storage_current{job="bruit", instance="hangs"}
        values: 1x4 0x15
      - series: bruit_storage_snapshots_total{job="bruit", instance="hangs"}
        values: 7x20
      - series: bruit_storage_current{job="bruit", instance="quiet"}
        values: 1x20
      - series: bruit_storage_snapshots_total{job="bruit", instance="quiet"}
        values: 7x20
      - series: bruit_storage_current{job="bruit", instance="busy"}
        values: 0x20
      - series: bruit_storage_snapshots_total{job="bruit", instance="busy"}
        values: 0+60x20
    alert_rule_test:
      - eval_time: 6m
        alertname: BruitStateNotStored
      - eval_time: 15m
        alertname: BruitStateNotStored
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit, instance: full }
            exp_annotations:
              summary: The agent at full cannot write to its data folder
              runbook: docs/operations.md#bruitstatenotstored
          - exp_labels: { severity: critical, job: bruit, instance: hangs }
            exp_annotations:
              summary: The agent at hangs cannot write to its data folder
              runbook: docs/operations.md#bruitstatenotstored

  # Writes are dropped at a running agent, and at one that has just started. Those of `earlier` are long past.
  - interval: 1m
    input_series:
      - series: bruit_state_writes_dropped_total{job="bruit", instance="running"}
        values: 0x4 2x15
      - series: bruit_state_writes_dropped_total{job="bruit", instance="started"}
        values: 1x20
      - series: bruit_uptime_seconds{job="bruit", instance="started"}
        values: 5+60x20
      - series: bruit_state_writes_dropped_total{job="bruit", instance="earlier"}
        values: 1x20
      - series: bruit_uptime_seconds{job="bruit", instance="earlier"}
        values: 90000+60x20
      - series: bruit_fold_waits{job="bruit", instance="running"}
        values: 1x20
    alert_rule_test:
      - eval_time: 10m
        alertname: BruitWritesDropped
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit, instance: running }
            exp_annotations:
              summary: The agent at running has dropped writes of shared keys
              runbook: docs/operations.md#bruitwritesdropped
          - exp_labels: { severity: critical, job: bruit, instance: started }
            exp_annotations:
              summary: The agent at started has dropped writes of shared keys
              runbook: docs/operations.md#bruitwritesdropped
      - eval_time: 10m
        alertname: BruitFoldWaits
      - eval_time: 16m
        alertname: BruitFoldWaits
        exp_alerts:
          - exp_labels: { severity: warning, job: bruit }
            exp_annotations:
              summary: The shared keys of bruit need room, and wait for a member
              runbook: docs/operations.md#bruitfoldwaits
