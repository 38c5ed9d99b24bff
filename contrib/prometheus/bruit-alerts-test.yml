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
              runbook: docs/monitoring.md#bruitmemberfailed
      - eval_time: 10m
        alertname: BruitAgentDown
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit, instance: c }
            exp_annotations:
              summary: The agent at c does not answer
              runbook: docs/monitoring.md#bruitagentdown

  # Prometheus has no targets at first. Later, one of two clusters loses its targets for a while.
  - interval: 1m
    input_series:
      - series: up{job="bruit-eu", instance="a"}
        values: _x10 1x30
      - series: up{job="bruit-us", instance="b"}
        values: _x10 1x4 stale _x14 0x10
    alert_rule_test:
      - eval_time: 6m
        alertname: BruitNoTargets
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: Prometheus finds no agent of any cluster
              runbook: docs/monitoring.md#bruitnotargets
      - eval_time: 14m
        alertname: BruitNoTargets
      - eval_time: 25m
        alertname: BruitNoTargets
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit-us }
            exp_annotations:
              summary: Prometheus finds no agent of bruit-us
              runbook: docs/monitoring.md#bruitnotargets
      - eval_time: 35m
        alertname: BruitNoTargets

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
              runbook: docs/monitoring.md#bruitmembersdisagree

  # One of four members fails after 5 minutes, and is forgotten after 15. Prometheus does not scrape it. In `down` it stays
  # away, also through a rolling restart. In `back` it returns after an hour; that cluster had six members at first.
  - interval: 1m
    input_series:
      - series: bruit_members{job="down", instance="a", zone="", state="alive"}
        values: 4x4 3x34 2 3 2 3x9 _x4 3x62
      - series: bruit_members{job="down", instance="a", zone="", state="dead"}
        values: 0x4 1x9 0x104
      - series: bruit_members{job="down", instance="a", zone="", state="left"}
        values: 0x39 1 0 1 0x76
      - series: bruit_members{job="back", instance="a", zone="", state="alive"}
        values: 6x1 4x2 3x54 4x59
      - series: bruit_members{job="back", instance="a", zone="", state="dead"}
        values: 0x4 1x9 0x104
      - series: bruit_members{job="back", instance="a", zone="", state="left"}
        values: 0x1 2x9 0x107
    alert_rule_test:
      - eval_time: 14m
        alertname: BruitMemberMissing
      - eval_time: 20m
        alertname: BruitMemberMissing
        exp_alerts:
          - exp_labels: { severity: critical, job: back }
            exp_annotations:
              summary: A failed member of back has not come back; 3 are up
              runbook: docs/monitoring.md#bruitmembermissing
          - exp_labels: { severity: critical, job: down }
            exp_annotations:
              summary: A failed member of down has not come back; 3 are up
              runbook: docs/monitoring.md#bruitmembermissing
      - eval_time: 65m
        alertname: BruitMemberMissing
        exp_alerts:
          - exp_labels: { severity: critical, job: down }
            exp_annotations:
              summary: A failed member of down has not come back; 3 are up
              runbook: docs/monitoring.md#bruitmembermissing
      - eval_time: 115m
        alertname: BruitMemberMissing
        exp_alerts:
          - exp_labels: { severity: critical, job: down }
            exp_annotations:
              summary: A failed member of down has not come back; 3 are up
              runbook: docs/monitoring.md#bruitmembermissing

  # A host that was switched off for good counts as missing for a day.
  - interval: 1m
    input_series:
      - series: bruit_members{job="bruit", instance="a", zone="", state="alive"}
        values: 4x4 3x1500
      - series: bruit_members{job="bruit", instance="a", zone="", state="dead"}
        values: 0x4 1x9 0x1490
    alert_rule_test:
      - eval_time: 23h
        alertname: BruitMemberMissing
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit }
            exp_annotations:
              summary: A failed member of bruit has not come back; 3 are up
              runbook: docs/monitoring.md#bruitmembermissing
      - eval_time: 24h10m
        alertname: BruitMemberMissing

  # Nobody is missing: a member leaves, a dead one is removed, one is replaced under another name, and one returns in time
  # before another leaves. Prometheus learns of the removal from `b` a minute later than from `a`.
  - interval: 1m
    input_series:
      - series: bruit_members{job="leave", instance="a", zone="", state="alive"}
        values: 4x4 3x35
      - series: bruit_members{job="leave", instance="a", zone="", state="dead"}
        values: 0x40
      - series: bruit_members{job="leave", instance="a", zone="", state="left"}
        values: 0x4 1x9 0x25
      - series: bruit_members{job="remove", instance="a", zone="", state="alive"}
        values: 4x4 3x35
      - series: bruit_members{job="remove", instance="a", zone="", state="dead"}
        values: 0x4 1x2 0x32
      - series: bruit_members{job="remove", instance="a", zone="", state="left"}
        values: 0x7 1x9 0x22
      - series: bruit_members{job="remove", instance="b", zone="", state="alive"}
        values: 4x4 3x35
      - series: bruit_members{job="remove", instance="b", zone="", state="dead"}
        values: 0x4 1x3 0x31
      - series: bruit_members{job="remove", instance="b", zone="", state="left"}
        values: 0x8 1x8 0x22
      - series: bruit_members{job="replace", instance="a", zone="", state="alive"}
        values: 4x4 3x2 4x32
      - series: bruit_members{job="replace", instance="a", zone="", state="dead"}
        values: 0x4 1x9 0x25
      - series: bruit_members{job="return", instance="a", zone="", state="alive"}
        values: 4x4 3x2 4 3x31
      - series: bruit_members{job="return", instance="a", zone="", state="dead"}
        values: 0x4 1x2 0x32
      - series: bruit_members{job="return", instance="a", zone="", state="left"}
        values: 0x8 1x9 0x21
    alert_rule_test:
      - eval_time: 12m
        alertname: BruitMemberMissing
      - eval_time: 20m
        alertname: BruitMemberMissing
      - eval_time: 40m
        alertname: BruitMemberMissing

  # A cluster shrinks from six members to four. Later, one of them fails, and is replaced under another name.
  - interval: 1m
    input_series:
      - series: bruit_members{job="bruit", instance="a", zone="", state="alive"}
        values: 6x1 4x17 3x2 4x30
      - series: bruit_members{job="bruit", instance="a", zone="", state="dead"}
        values: 0x19 1x9 0x23
      - series: bruit_members{job="bruit", instance="a", zone="", state="left"}
        values: 0x1 2x9 0x41
    alert_rule_test:
      - eval_time: 35m
        alertname: BruitMemberMissing

  # Prometheus has no data for two hours. In `down`, a member is missing before and after. In `back`, it has returned
  # before, and another one has left meanwhile.
  - interval: 1m
    input_series:
      - series: bruit_members{job="down", instance="a", zone="", state="alive"}
        values: 4x4 3x24 _x120 3x10
      - series: bruit_members{job="down", instance="a", zone="", state="dead"}
        values: 0x4 1x9 0x14 _x120 0x10
      - series: bruit_members{job="back", instance="a", zone="", state="alive"}
        values: 4x4 3x19 4x4 _x120 3x10
      - series: bruit_members{job="back", instance="a", zone="", state="dead"}
        values: 0x4 1x9 0x14 _x120 0x10
    alert_rule_test:
      - eval_time: 155m
        alertname: BruitMemberMissing
        exp_alerts:
          - exp_labels: { severity: critical, job: down }
            exp_annotations:
              summary: A failed member of down has not come back; 3 are up
              runbook: docs/monitoring.md#bruitmembermissing

  # Four agents are cut into halves after 5 minutes. They forget each other after 15, and meet again after an hour.
  - interval: 1m
    input_series:
      - series: bruit_members{job="bruit", instance="a", zone="", state="alive"}
        values: 4x4 2x54 4x10
      - series: bruit_members{job="bruit", instance="a", zone="", state="dead"}
        values: 0x4 2x9 0x55
      - series: bruit_joined{job="bruit", instance="a"}
        values: 1x70
      - series: bruit_members{job="bruit", instance="b", zone="", state="alive"}
        values: 4x4 2x54 4x10
      - series: bruit_members{job="bruit", instance="b", zone="", state="dead"}
        values: 0x4 2x9 0x55
      - series: bruit_joined{job="bruit", instance="b"}
        values: 1x70
      - series: bruit_members{job="bruit", instance="c", zone="", state="alive"}
        values: 4x4 2x54 4x10
      - series: bruit_members{job="bruit", instance="c", zone="", state="dead"}
        values: 0x4 2x9 0x55
      - series: bruit_joined{job="bruit", instance="c"}
        values: 1x70
      - series: bruit_members{job="bruit", instance="d", zone="", state="alive"}
        values: 4x4 2x54 4x10
      - series: bruit_members{job="bruit", instance="d", zone="", state="dead"}
        values: 0x4 2x9 0x55
      - series: bruit_joined{job="bruit", instance="d"}
        values: 1x70
    alert_rule_test:
      - eval_time: 9m
        alertname: BruitSplit
      - eval_time: 11m
        alertname: BruitSplit
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit }
            exp_annotations:
              summary: "bruit is split: an agent sees only 2 of the members that run"
              runbook: docs/monitoring.md#bruitsplit
      - eval_time: 59m
        alertname: BruitSplit
        exp_alerts:
          - exp_labels: { severity: critical, job: bruit }
            exp_annotations:
              summary: "bruit is split: an agent sees only 2 of the members that run"
              runbook: docs/monitoring.md#bruitsplit
      - eval_time: 61m
        alertname: BruitSplit
      - eval_time: 61m
        alertname: BruitMemberMissing

  # No split: `b` leaves, and `c` cannot join. Prometheus scrapes only a part of the members.
  - interval: 1m
    input_series:
      - series: bruit_members{job="bruit", instance="a", zone="", state="alive"}
        values: 3x4 2x25
      - series: bruit_members{job="bruit", instance="a", zone="", state="left"}
        values: 0x4 1x9 0x15
      - series: bruit_joined{job="bruit", instance="a"}
        values: 1x30
      - series: bruit_members{job="bruit", instance="b", zone="", state="alive"}
        values: 3x4 stale
      - series: bruit_joined{job="bruit", instance="b"}
        values: 1x4 stale
      - series: bruit_members{job="bruit", instance="c", zone="", state="alive"}
        values: 0x30
      - series: bruit_joined{job="bruit", instance="c"}
        values: 0x30
    alert_rule_test:
      - eval_time: 11m
        alertname: BruitSplit
      - eval_time: 30m
        alertname: BruitSplit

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
              runbook: docs/monitoring.md#bruitlimitnearlyreached

  # A few long rounds are no reason for an alert, and the alert ends after the last ones.
  - interval: 1m
    input_series:
      - series: bruit_loop_long_rounds_total{job="bruit", instance="often"}
        values: 0+2x20 40x20
      - series: bruit_loop_long_rounds_total{job="bruit", instance="once"}
        values: 0x9 5x30
    alert_rule_test:
      - eval_time: 18m
        alertname: BruitLongRounds
        exp_alerts:
          - exp_labels: { severity: warning, job: bruit, instance: often }
            exp_annotations:
              summary: The event loop of the agent at often has rounds of more than 10 ms
              runbook: docs/monitoring.md#bruitlongrounds
      - eval_time: 30m
        alertname: BruitLongRounds
        exp_alerts: []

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
              runbook: docs/monitoring.md#bruitdatagramslost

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
              runbook: docs/monitoring.md#bruitstatenotstored
          - exp_labels: { severity: critical, job: bruit, instance: hangs }
            exp_annotations:
              summary: The agent at hangs cannot write to its data folder
              runbook: docs/monitoring.md#bruitstatenotstored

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
              runbook: docs/monitoring.md#bruitwritesdropped
          - exp_labels: { severity: critical, job: bruit, instance: started }
            exp_annotations:
              summary: The agent at started has dropped writes of shared keys
              runbook: docs/monitoring.md#bruitwritesdropped
      - eval_time: 10m
        alertname: BruitFoldWaits
      - eval_time: 16m
        alertname: BruitFoldWaits
        exp_alerts:
          - exp_labels: { severity: warning, job: bruit }
            exp_annotations:
              summary: The shared keys of bruit need room, and wait for a member
              runbook: docs/monitoring.md#bruitfoldwaits
