#!/usr/bin/env bash
# Runs a load test on several Slurm nodes: starts an agent on each, publishes rumors through the first one, prints one
# report, and ends all agents. The program `bruit` must be in the PATH of every node. Arguments go to `bruit load`.
#
#   sbatch --nodes=16 slurm.sh --rate 10000 --duration 30s
#
# Each job takes a UDP port of its own from 20000 to 29999, which must be open between the nodes. To choose the port:
#
#   BRUIT_BIND=0.0.0.0:4100 sbatch slurm.sh
#
#SBATCH --job-name=bruit-load
#SBATCH --nodes=4
#SBATCH --ntasks-per-node=1
#SBATCH --time=00:10:00
#SBATCH --output=bruit-load-%j.txt
set -euo pipefail

# Removes the folder of a task, and ends its agent. The folder goes first, since Slurm may kill the task while it waits.
clean_up() {
    # When another task fails, Slurm sends this signal to all processes, also to `rm`.
    trap '' TERM
    rm -rf "$run"
    # shellcheck disable=SC2046
    kill $(jobs -p) 2>/dev/null || true
    wait
}

# Runs on each node.
member() {
    set -euo pipefail
    run=
    trap clean_up EXIT
    trap 'clean_up; exit 143' TERM
    run=$(mktemp -d)
    export BRUIT_CONTROL=$run/agent.sock
    # A host's name can be the same as that of another one until the first dot.
    bruit agent --name "$SLURM_PROCID-$(hostname)" 2>"$run/agent.log" &
    agent=$!
    bruit wait --members "$SLURM_NTASKS" --timeout 2m >/dev/null &
    waiter=$!
    # An agent that cannot start ends this wait at once.
    while kill -0 "$agent" 2>/dev/null && kill -0 "$waiter" 2>/dev/null; do sleep 0.1; done
    if ! kill -0 "$agent" 2>/dev/null || ! wait "$waiter"; then
        echo "the agent on $(hostname) has not joined all others. Its log:" >&2
        cat "$run/agent.log" >&2
        exit 1
    fi
    if [ "$SLURM_PROCID" -eq 0 ]; then
        bruit load --cluster "$@"
    else
        # The first agent leaves the cluster after the report.
        bruit wait --members 1 --state left --timeout 24h >/dev/null
    fi
}
export -f clean_up member

# Task 0 runs on the first node of the list. Only Slurm needs to know that name, so the agents join by its NodeAddr.
nodes=$(scontrol show hostnames "$SLURM_JOB_NODELIST")
seed=${nodes%%$'\n'*}
[[ ! $(scontrol show node "$seed") =~ NodeAddr=([^[:space:]]+) ]] || seed=${BASH_REMATCH[1]}
any=0.0.0.0
if ! getent ahostsv4 "$seed" >/dev/null && getent ahostsv6 "$seed" >/dev/null; then any='[::]'; fi
[[ $seed != *:* ]] || seed=[$seed]

# Other jobs may run on the same nodes. These ports are below those that Linux gives to other sockets.
export BRUIT_BIND=${BRUIT_BIND:-$any:$((20000 + SLURM_JOB_ID % 10000))}
export BRUIT_JOIN=$seed:${BRUIT_BIND##*:}
# Agents of other jobs must not join.
export BRUIT_CLUSTER=bruit-load-$SLURM_JOB_ID
srun --kill-on-bad-exit=1 bash -c 'member "$@"' member "$@"
