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
# That socket would belong to another agent.
unset BRUIT_CONTROL
# The agent with the first name publishes. A host's name can be the same as that of another one until the first dot.
# shellcheck disable=SC2016 # The shell of each task expands these.
srun --kill-on-bad-exit=1 bash -c 'BRUIT_NAME=$SLURM_PROCID-$(hostname) exec bruit load --cluster --agents "$SLURM_NTASKS" "$@"' task "$@"
