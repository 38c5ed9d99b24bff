#!/usr/bin/env bash
# Runs a load test on several Slurm nodes: starts an agent on each, publishes rumors through the first one, prints one
# report, and ends all agents. The program `bruit` must be in the PATH of every node. Arguments go to `bruit load`.
#
#   sbatch --nodes=16 slurm.sh --rate 10000 --duration 30s
#
# Each job has a new key, and each agent a temporary data folder. A job takes a UDP port of its own from 20000 to
# 29999, which must be open between the nodes. To choose the port:
#
#   BRUIT_BIND=0.0.0.0:4100 sbatch slurm.sh
#
#SBATCH --job-name=bruit-load
#SBATCH --nodes=4
#SBATCH --ntasks-per-node=1
#SBATCH --time=00:10:00
#SBATCH --output=bruit-load-%j.txt
set -euo pipefail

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
# That socket would belong to another agent. The job has a key and folders of its own.
unset BRUIT_CONTROL BRUIT_UNSEALED BRUIT_IN_MEMORY
# Slurm passes the environment to the tasks, and other users cannot read it.
LOAD_KEY=$(bruit keygen)
export LOAD_KEY

folder_of_task() { echo "${TMPDIR:-/tmp}/bruit-load-$SLURM_JOB_ID-$SLURM_PROCID"; }
clean_up() { rm -rf "$(folder_of_task)"; }

task() {
    local folder
    folder=$(folder_of_task)
    umask 077
    # This fails if another user has prepared the folder.
    mkdir "$folder" || exit
    trap clean_up EXIT
    # The agent gets these signals too. Wait for its end.
    trap : INT TERM
    echo "$LOAD_KEY" >"$folder/key"
    unset LOAD_KEY
    # The agent with the first name publishes. A host's name can be the same as that of another one until the first dot.
    BRUIT_NAME=$SLURM_PROCID-$(hostname) BRUIT_KEY_FILE=$folder/key BRUIT_DATA_DIR=$folder/data \
        bruit load --cluster --agents "$SLURM_NTASKS" "$@"
}

functions=$(declare -f folder_of_task clean_up task)
srun --kill-on-bad-exit=1 bash -c "$functions; task \"\$@\"" task "$@" || {
    status=$?
    # Slurm has killed the other tasks, so they have not cleaned up.
    srun bash -c "$functions; clean_up" || true
    exit "$status"
}
