#!/usr/bin/env bash
# Runs the alerts and the dashboard's queries of contrib on a real Prometheus.
# Usage: prometheus.sh BRUIT [STORY]
#
# Each function below is the story of one small cluster: a fault, its alerts, and the remedy of docs/monitoring.md. The rules
# wait for up to 15 minutes, so all stories run at the same time. With the name of a story, only that one runs.
# shellcheck source-path=SCRIPTDIR disable=SC2329 # `run_clusters` and `claim` call the functions.
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/prometheus-setup.sh"
story=${2:-}
prepare() { echo "$story" >"$1/story"; }
isolate "${1:-}" prometheus nftables strace curl jq

targets[healthy]='1 2 3 4 5 6'
healthy() {
    local n title expression
    with_voters 6
    configure 'join = ["n1", "n4"]' 'data_dir = "/tmp/data"'
    for n in 1 2 3; do start "$n" --zone eu; done
    for n in 4 5 6; do start "$n" --zone us; done
    claim "Prometheus scrapes all agents" all_see 6
    claim "promtool accepts what curl gets" promtool_accepts 1
    stream 1 1
    while sleep 10; do does 4 set clock "$SECONDS" || true; done &
    while IFS=$'\t' read -r title expression; do
        # A query that ends with a threshold is empty in a healthy cluster. The comparison leaves out NaN.
        claim "the panel \"$title\" has a value" patiently 3 has "(${expression% > 0*}) > -Inf"
    done < <(panels)
    sleep 13m
    claim "no alert fires" never_fired '.*'
}

promtool_accepts() { get "$1" /metrics | promtool check metrics; }

# Prints the title and the query of each panel, with the variables that Grafana would fill in.
panels() {
    jq -r '.panels[] | .title + "\t" + .targets[].expr' contrib/grafana/bruit.json |
        sed "s/\$job/bruit-$cluster/g; s/\$instance/.*/g; s/\$__rate_interval/1m/g"
}

targets[upgrade]='16 17 18 19'
upgrade() {
    local n
    with_voters 4
    configure 'join = ["n16", "n17"]'
    for n in 16 17 18 19; do start "$n"; done
    claim "Prometheus scrapes the agents" all_see 4
    stream 16 1
    sleep 1m
    claim "rumors arrive at them" has "count(bruit_rumors_new_total{JOB} > 0) == 3"
    for n in 19 18 17 16; do restart "$n"; done
    sleep 12m
    claim "rumors arrive at the restarted agents" has "count(rate(bruit_rumor_age_seconds_count{JOB, class='urgent'}[5m]) > 0.5) == 3"
    claim "no alert fires, not even BruitRumorsLate" never_fired '.*'
}

targets[crash]='11 12 13'
crash() {
    local n
    with_voters 3
    configure 'join = ["n11", "n12"]'
    # Without its folder, a voter that restarts beside a dead one could not get its seat back.
    for n in 11 12 13; do start "$n" --data-dir /tmp/data; done
    all_see 3
    stop 13 KILL
    claim "BruitMemberFailed fires" fires 4 BruitMemberFailed
    claim "members names the dead one" says '^n13 .*198\.18\.0\.13' at 11 members --state dead
    claim "BruitAgentDown fires" fires 4 BruitAgentDown
    claim "the agents forget the member" forget_the_dead
    claim "BruitMemberFailed ends" ends 2 BruitMemberFailed
    claim "BruitMemberMissing takes its place" fires 5 BruitMemberMissing
    claim "the log names the member" logs 11 'n13 .*failed'
    for n in 11 12; do restart "$n" --data-dir /tmp/data; done
    sleep 30
    claim "the alert outlasts a restart of the other agents" is_firing BruitMemberMissing
    start 13 --data-dir /tmp/data
    claim "all alerts end when the member is back" ends 3 '.*'
}

targets[discovery]='101 102 103 104' sources[discovery]='101 102'
discovery() {
    local n
    configure 'join = ["n101", "n102"]'
    for n in 101 102 103; do start "$n"; done
    claim "Prometheus finds each member once" patiently 3 scrapes 101=1 102=1 103=1
    start 104 --tag my.role=db
    claim "a new agent becomes a target" patiently 3 scrapes 101=1 102=1 103=1 104=1
    claim "its tag is a label" has_discovered 104 __meta_bruit_tag_my_role db
    claim "the dashboard can tell the agents apart" all_see 4
    does 104 leave
    claim "an agent that leaves is no target" patiently 3 scrapes 101=1 102=1 103=1
    claim "no alert fires for it" never_fired '.*'
    stop 103 KILL
    claim "BruitAgentDown fires for a dead member" fires 5 BruitAgentDown
    claim "it stays a target" scrapes 101=1 102=1 103=0
    does 101 remove n103
    claim "a removed member is no target" patiently 3 scrapes 101=1 102=1
    claim "its alerts end" ends 2 '.*'
    stop 101 KILL
    start 104
    claim "discovery goes on without one of its two agents" patiently 3 scrapes 101=0 102=1 104=1
}

targets[shrink]='21 22'
shrink() {
    local n
    configure 'join = ["n21", "n22"]'
    for n in 21 22 23 24 25; do start "$n"; done
    all_see 5
    does 23 leave
    stop 24 KILL
    claim "BruitMemberFailed fires for a member that is no target" fires 4 BruitMemberFailed
    does 21 remove n24
    claim "remove ends it" ends 2 BruitMemberFailed
    stop 25 KILL
    all_see 2
    start 26
    claim "the agents forget a member that has a successor" forget_the_dead
    sleep 3m
    claim "nobody is missing who has left, was removed, or was replaced" never_fired 'BruitMemberMissing|BruitSplit'
}

targets[halves]='31 32 33 34'
halves() {
    local n
    configure 'join = ["n31", "n33"]'
    for n in 31 32 33 34; do start "$n"; done
    all_see 4
    separate '31 32' '33 34'
    claim "BruitSplit fires" fires 8 BruitSplit
    claim "the halves forget each other" forget_the_dead
    claim "BruitMemberMissing fires" fires 5 BruitMemberMissing
    claim "BruitSplit still fires" is_firing BruitSplit
    repair 31 32 33 34
    claim "all alerts end when the network works again" ends 3 '.*'
}

targets[zones]='41 42 43 44 45 46 47'
zones() {
    local n alert
    with_voters 7
    configure 'join = ["n41", "n45"]'
    for n in 41 42 43 44; do start "$n" --zone eu; done
    for n in 45 46 47; do start "$n" --zone us; done
    all_see 7
    separate '41 42 43 44' '45 46 47'
    for alert in BruitZoneUnreachable BruitMinority BruitFenceExpired BruitMembersDisagree; do
        claim "$alert fires" fires 8 "$alert"
    done
    claim "only the smaller zone is in the minority" has "count($(firing BruitMinority)) == 3"
    repair {41..47}
    claim "all alerts end when the network works again" ends 3 '.*'
    # The hosts go silent together. If one agent were known to be dead first, two would be left, which fail as single members.
    separate '41 42 43 44' '45 46 47'
    for n in 45 46 47; do stop "$n" KILL; done
    claim "BruitZoneUnreachable fires for a zone that is lost" fires 5 BruitZoneUnreachable
    does 41 remove --zone us
    claim "remove --zone ends it" ends 2 BruitZoneUnreachable
}

targets[seedless]=51
seedless() {
    start 51 --join n52
    # Late timers raise the health score of a member, and only answers lower it.
    starve 51
    patiently 3 has 'bruit_lag_extensions_total{JOB} >= 3'
    feed 51
    claim "BruitNotJoined fires" fires 8 BruitNotJoined
    sleep 2m
    claim "waiting is no ill health" never_fired BruitUnhealthy
    claim "doctor names the seed" says 'seeds \(n52' at 51 doctor
    claim "doctor does not blame the load" never_says 'load of its host' at 51 doctor
    start 52
    claim "all alerts end when the seed runs" ends 3 '.*'
}

targets[starved]='56 57'
starved() {
    start 56
    start 57 --join n56
    all_see 2
    stream 57 0.5
    starve 57
    claim "BruitUnhealthy fires" fires 9 BruitUnhealthy
    claim "the lateness shows that the host is the cause" \
        has "histogram_quantile(0.9, rate(bruit_wake_lateness_seconds_bucket{JOB, instance='n57:9464'}[2m])) > 0.05"
    feed 57
    claim "it ends when the agent may run" ends 4 BruitUnhealthy
}

targets[stuck]='61 62'
stuck() {
    start 61
    start 62 --join n61
    all_see 2
    hold_loop 62
    claim "BruitLoopStuck fires" fires 4 BruitLoopStuck
    claim "the other agent sees it as dead" fires 3 BruitMemberFailed
    release_loop
    stop 62 KILL
    start 62 --join n61
    claim "all alerts end after a restart" ends 3 '.*'
}

targets[away]='66 67'
away() {
    local time
    start 66
    start 67 --join n66
    all_see 2
    stream 66 1
    # The first time is longer than `protocol.rumor_retention`. After the second, rumors are only late.
    for time in 90 20; do
        sleep 40
        separate 66 67
        sleep "$time"
        repair 66 67
    done
    claim "BruitRumorsLost fires" fires 3 BruitRumorsLost
    claim "BruitRumorsLate fires" patiently 12 has_fired BruitRumorsLate
    claim "all alerts end by themselves" ends 5 '.*'
}

targets[firewall]='71 72 73'
firewall() {
    local n
    for n in 71 72 73; do start "$n" --join n72; done
    all_see 3
    stream 71 0.2
    drop 71 output 73
    claim "BruitDatagramsLost fires" fires 15 BruitDatagramsLost
    claim "the page says why" says 'a firewall on this host' get 71 /status.json
    repair 71
    claim "it ends without the firewall" ends 8 BruitDatagramsLost
}

targets[conflict]='76 77'
conflict() {
    start 76
    start 77 --join n76
    all_see 2
    separate 76 77
    does 76 set colour red --quick
    does 77 set colour blue --quick
    repair 76 77
    claim "BruitKeysInConflict fires" fires 18 BruitKeysInConflict
    claim "conflicts shows the key" says colour at 76 conflicts
    does 76 set colour blue
    claim "a write ends all alerts" ends 2 '.*'
}

targets[limit]=81
limit() {
    local n
    BRUIT_LIMITS_STATE_KEYS=16 start 81 --data-dir /tmp/data
    for n in {1..14}; do does 81 set "key-$n" value; done
    claim "BruitLimitNearlyReached fires" fires 13 BruitLimitNearlyReached
    BRUIT_LIMITS_STATE_KEYS=32 restart 81 --data-dir /tmp/data
    all_see 1
    claim "a higher limit ends all alerts" ends 2 '.*'
}

targets[disk]=86
disk() {
    local n
    mkdir disk
    mount -t tmpfs -o size=256k disk disk
    start 86 --data-dir "$PWD/disk"
    all_see 1
    head -c 256k /dev/zero >disk/filler 2>/dev/null || true
    # A short write would fit into the last block of the file.
    for n in {1..8}; do does 86 set "long-$n" "$(printf '%1000s' text)" --quick; done
    claim "BruitStateNotStored fires" fires 5 BruitStateNotStored
    claim "doctor shows the folder and the error" says "$PWD/disk.*No space left" at 86 doctor
    rm disk/filler
    claim "room ends all alerts" ends 3 '.*'
}

targets[folds]='91 93'
folds() {
    configure 'limits.state_keys = 16' 'protocol.down_retention = "1h"'
    # This agent writes before it has met the others, so no fold can wait for it.
    start 93
    does 93 set early --add 1 --wait 100% --timeout 2m
    start 91
    start 92 --join n91
    add_to_counters 92 --wait 100% --timeout 2m
    stop 92 KILL
    does 91 wait --members 1 --state dead --timeout 2m
    add_to_counters 91 --quick
    claim "BruitFoldWaits fires" fires 18 BruitFoldWaits
    claim "doctor names the member" says 'waits for n92' at 91 doctor
    does 91 remove n92
    claim "remove ends it" ends 2 BruitFoldWaits
    does 93 join n91
    claim "BruitWritesDropped fires when clusters meet after a fold" fires 3 BruitWritesDropped
    claim "the log names the key" logs 93 'early'
}

# Usage: add_to_counters HOST FLAG...
add_to_counters() {
    local n
    for n in {1..7}; do does "$1" set "hits-$n" --add 1 "${@:2}"; done
}

# A correct agent has no long rounds, and BruitNoTargets needs a restart of Prometheus. So only bruit-alerts-test.yml makes
# these two fire.
every_alert_has_fired() {
    local alert
    while read -r alert; do
        has "last_over_time(ALERTS{alertname='$alert', alertstate='firing'}[1h])" || { echo "$alert has not"; return 1; }
    done < <(sed -n 's/.*- alert: //p' bruit-alerts.yml | grep -Evx 'BruitLongRounds|BruitNoTargets')
}

story=$(<story)
if [ -n "$story" ]; then
    [ -n "${targets[$story]:-}" ] || { echo "there is no story '$story'. The stories are: ${!targets[*]}" >&2; exit 2; }
    for other in "${!targets[@]}"; do [ "$other" = "$story" ] || unset "targets[$other]"; done
fi
# shellcheck disable=SC2048 # The hosts after the targets are not scraped.
for n in ${targets[*]} {23..26} 52 92; do add_host "$n"; done
start_prometheus
run_clusters
[ -n "$story" ] || check "every alert has fired" every_alert_has_fired
check "no evaluation of a rule has failed" says '^prometheus_rule_evaluation_failures_total.* 0$' curl -fsS http://127.0.0.1:9090/metrics
finish
