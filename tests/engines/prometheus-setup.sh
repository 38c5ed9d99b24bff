# shellcheck shell=bash
# Starts Prometheus and clusters of agents for prometheus.sh, causes their faults, and reads their alerts.
#
# The functions act on the cluster that the variable `cluster` names. Its job in Prometheus is bruit-$cluster.

# For each cluster, the hosts that Prometheus scrapes.
declare -A targets
# For each cluster that Prometheus discovers, the two hosts that it asks.
declare -A sources
cluster=

# Starts Prometheus with the files of contrib. A cluster with `sources` gets the job of the example. The others get fixed
# targets, since their stories need agents that never join, or members that are not scraped.
start_prometheus() {
    local example=contrib/prometheus/prometheus.yml cluster n first second
    cp contrib/prometheus/bruit-alerts.yml .
    sed '/job_name:/,$d' "$example" >prometheus.yml
    for cluster in "${!targets[@]}"; do
        if [ -n "${sources[$cluster]:-}" ]; then
            read -r first second <<<"${sources[$cluster]}"
            sed -n "/job_name:/,\${s/job_name: bruit/&-$cluster/; s/host-1.example/n$first/; s/host-2.example/n$second/; p}" "$example"
        else
            printf '%s\n' "  - job_name: bruit-$cluster" '    static_configs:' '      - targets:'
            for n in ${targets[$cluster]}; do echo "          - n$n:9464"; done
        fi
    done >>prometheus.yml
    prometheus --config.file prometheus.yml --storage.tsdb.path series --web.listen-address 127.0.0.1:9090 2>prometheus.log &
    within 120 curl -fsS http://127.0.0.1:9090/-/ready || { echo "Prometheus has not started"; exit 1; }
}

# Runs the function of each cluster, all at the same time, and adds up their checks.
run_clusters() {
    local cluster pids=() good bad
    mkdir agents
    bruit keygen agents/key >/dev/null
    for cluster in "${!targets[@]}"; do
        run_cluster &
        pids+=($!)
    done
    wait "${pids[@]}" || true
    for cluster in "${!targets[@]}"; do
        read -r good bad <"agents/$cluster.checks" || { good=0 bad=1; echo "FAIL  $cluster: a step between the checks has failed"; }
        passed=$((passed + good)) failed=$((failed + bad))
        # From there, `isolate` shows them.
        [ "$bad" = 0 ] || cp agents/"$cluster"-*.log .
    done
}

# Runs in a process of its own, which ends if a step between the checks fails.
run_cluster() {
    passed=0 failed=0
    : >"agents/$cluster.checks"
    printf '%s\n' "cluster = \"$cluster\"" 'http = "0.0.0.0:9464"' 'leave_on_term = false' >"agents/$cluster.toml"
    "$cluster"
    echo "$passed $failed" >"agents/$cluster.checks"
}

# Usage: claim TEXT COMMAND... A check of this cluster.
claim() { check "$cluster: $1" "${@:2}"; }

# Usage: patiently MINUTES COMMAND... Like `within`, but with pauses that leave the processor to the agents.
patiently() {
    local end=$((SECONDS + $1 * 60))
    until "${@:2}" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] || return 1
        sleep 4
    done
}

# Agents

# Usage: configure LINE... Adds lines to the file that all agents of the cluster share.
configure() { printf '%s\n' "$@" >>"agents/$cluster.toml"; }

# Usage: with_voters COUNT
with_voters() { configure "voters = $1" 'fence_ttl = "5s"'; }

# Usage: start HOST FLAG... Starts an agent, and waits until it answers. It has a data folder only with --data-dir.
start() {
    # shellcheck disable=SC2016
    on_host "$1" env BRUIT_KEY_FILE=/run/test/agents/key BRUIT_IN_MEMORY=true sh -c 'echo $$ >"$0"; exec "$@"' "agents/n$1.pid" bruit agent \
        --config "agents/$cluster.toml" --control "/run/test/agents/n$1.sock" "${@:2}" >>"agents/$cluster-n$1.log" 2>&1 &
    within 120 get "$1" /healthz
}

# Usage: stop HOST [SIGNAL]
stop() {
    kill -s "${2:-TERM}" "$(pid "$1")"
    within 120 test ! -e "/proc/$(pid "$1")"
}

# Usage: restart HOST FLAG... One step of an upgrade, as docs/changes.md describes it. The pause is for the fence.
restart() {
    stop "$1"
    start "$@"
    within 120 get "$1" /readyz
    sleep 20
}

pid() { cat "agents/n$1.pid"; }
get() { curl -fsS -m 10 "http://n$1:9464$2"; }

# Usage: at HOST ARGUMENT... Runs a command of bruit for the agent of this host.
at() { BRUIT_CONTROL=/run/test/agents/n$1.sock bruit "${@:2}"; }

# Usage: does HOST ARGUMENT... The same, without the output.
does() { at "$@" >/dev/null 2>"agents/$cluster-command.log"; }

# Usage: says PATTERN COMMAND... The output must match, whatever the exit code is.
says() { grep -Eq "$1" <<<"$("${@:2}" 2>&1)"; }
never_says() { ! says "$@"; }

# Usage: logs HOST PATTERN
logs() { grep -Eq "$2" "agents/$cluster-n$1.log"; }

# Usage: stream HOST PAUSE. Publishes urgent rumors until the test ends.
stream() {
    while sleep "$2"; do
        bruit publish beats --class urgent --control "agents/n$1.sock" || true
    done >/dev/null 2>&1 &
}

# Faults

# Usage: drop HOST input|output OTHER... Lets the firewall of the host drop UDP from or to the others.
drop() {
    local side=saddr other
    [ "$2" = input ] || side=daddr
    on_host "$1" nft "add table ip fault; add chain ip fault $2 { type filter hook $2 priority 0; }"
    for other in "${@:3}"; do on_host "$1" nft "add rule ip fault $2 ip $side 198.18.0.$other ip protocol udp drop"; done
}

# Usage: separate 'HOST...' 'HOST...'. Prometheus still reaches both sides.
# shellcheck disable=SC2086
separate() {
    local n
    for n in $1; do drop "$n" input $2; done
    for n in $2; do drop "$n" input $1; done
}

# Usage: repair HOST...
repair() {
    local n
    for n; do on_host "$n" nft delete table ip fault; done
}

# Usage: starve HOST. Lets the agent run only now and then, as a tight CPU quota does, until `feed HOST`.
starve() {
    local agent
    agent=$(pid "$1")
    until [ -e "agents/n$1.fed" ]; do
        kill -STOP "$agent" && sleep 0.4 && kill -CONT "$agent" && sleep 0.02
    done &
}
feed() { touch "agents/n$1.fed"; }

# Usage: hold_loop HOST. Stops only the thread of the event loop, which has the agent's name, in its next system call.
hold_loop() {
    local thread
    thread=$(dirname "$(grep -lx "n$1" /proc/"$(pid "$1")"/task/*/comm)")
    strace -qq -o /dev/null -e inject=all:delay_enter=3600s -p "${thread##*/}" 2>>"agents/$cluster-strace.log" &
    tracer=$!
}
release_loop() { kill "$tracer"; }

# Prometheus

# Usage: query EXPRESSION. JOB in it stands for the selector of this cluster's job.
query() { curl -fsS -m 60 http://127.0.0.1:9090/api/v1/query --data-urlencode "query=${1//JOB/job=\"bruit-$cluster\"}"; }
has() { [[ $(query "$1") = *'"result":[{'* ]]; }

# Prints the series if there are any.
lacks() {
    local answer
    answer=$(query "$1") && [[ $answer = *'"result":[]'* ]] && return
    echo "$answer"
    return 1
}

# Usage: all_see COUNT. Waits until Prometheus has all targets of the cluster, each with this number of members alive.
all_see() {
    patiently 3 has "count(sum by (instance) (bruit_members{JOB, state='alive'}) == $1) == $(wc -w <<<"${targets[$cluster]}")"
}

# Usage: scrapes HOST=UP... Whether the discovered targets are exactly these, each once and with this value of `up`.
scrapes() {
    [ "$(query 'up{JOB}' | jq -r '[.data.result[] | .metric.instance + "=" + .value[1]] | sort | join(" ")' |
        sed 's/198\.18\.0\.//g; s/:9464//g')" = "$*" ]
}

# Usage: has_discovered HOST LABEL VALUE. Whether the target has this label before relabeling.
has_discovered() {
    curl -fsS -m 60 http://127.0.0.1:9090/api/v1/targets | jq -e --arg at "198.18.0.$1:9464" --arg name "$2" --arg value "$3" \
        'any(.data.activeTargets[].discoveredLabels; .__address__ == $at and .[$name] == $value)' >/dev/null
}

# The arguments ALERT of these functions are regular expressions.
firing() { echo "ALERTS{JOB, alertname=~'$1', alertstate='firing'}"; }
is_firing() { has "$(firing "$1")"; }
has_fired() { has "last_over_time($(firing "$1")[1h])"; }
never_fired() { lacks "last_over_time($(firing "$1")[1h])"; }

# Usage: fires MINUTES ALERT
fires() { patiently "$1" is_firing "$2"; }

# Usage: ends MINUTES ALERT
ends() { patiently "$1" lacks "$(firing "$2")" || lacks "$(firing "$2")"; }

# Waits until the agents have forgotten the dead members, which takes the ten minutes of `protocol.down_retention`.
forget_the_dead() {
    patiently 3 has "max(bruit_members{JOB, state='dead'}) > 0" && patiently 14 has "max(bruit_members{JOB, state='dead'}) == 0"
}
