#!/usr/bin/env bash
# Runs contrib/load/slurm.sh on a real Slurm with 18 nodes, as a user without privileges. Usage: slurm.sh BRUIT
# shellcheck source-path=SCRIPTDIR disable=SC2329 # `check` and `within` call the functions.
. "$(dirname "$0")/lib.sh"
isolate "${1:-}" slurmctld slurmd slurm-client munge

# The nodes n1 to n16 have the names of their hosts. The names c17 and c18 are known only to Slurm.
start_slurm() {
    local n
    mkdir -m 755 /run/munge state
    mungekey --create --keyfile "$PWD/munge.key"
    munged --foreground --key-file "$PWD/munge.key" --seed-file "$PWD/munge.seed" --pid-file "$PWD/munge.pid" 2>munged.log &
    export SLURM_CONF=$PWD/slurm.conf
    # With version 2 of cgroups, slurmd would need systemd.
    echo CgroupPlugin=cgroup/v1 >cgroup.conf
    cat >slurm.conf <<END
ClusterName=test
SlurmctldHost=head
SlurmUser=root
StateSaveLocation=$PWD/state
SlurmdSpoolDir=$PWD/spool/%n
SlurmdPidFile=$PWD/spool/%n.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
MailProg=/bin/true
MessageTimeout=60
PropagateResourceLimits=NONE
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0
SlurmdParameters=config_overrides
ReturnToService=2
NodeName=n[1-16] CPUs=2
NodeName=c[17-18] NodeHostname=n[17-18] NodeAddr=198.18.0.[17-18] CPUs=2
PartitionName=main Nodes=n[1-16] Default=YES State=UP
PartitionName=aliases Nodes=c[17-18] State=UP
END
    for n in {1..18}; do add_host "$n"; done
    mkdir -p spool/n{1..16} spool/c{17..18}
    within 60 munge -n
    "$(daemon slurmctld)" -D >slurmctld.log 2>&1 &
    for n in {1..18}; do on_host "$n" "$(daemon slurmd)" -D -d "$(daemon slurmstepd)" >>slurmd.log 2>&1 & done
    within 120 all_idle || { echo "Slurm has not started"; exit 1; }
}

# Prints the path of a daemon. Debian gives it its usual name only when the package is installed.
daemon() { command -v "$1-wlm" || command -v "$1"; }
all_idle() { [ "$(sinfo -h -N -t idle | wc -l)" -eq 18 ]; }
as_user() { setpriv --reuid nobody --regid nogroup --clear-groups "$@"; }

# Usage: submit OPTIONS_OF_SBATCH ARGUMENT... Prints the id of the job.
submit() {
    local options
    read -ra options <<<"$1"
    as_user sbatch --parsable "${options[@]}" contrib/load/slurm.sh "${@:2}"
}

state() { squeue -h -t all -j "$1" -o %T; }
has_ended() { [[ $(state "$1") =~ ^(COMPLETED|FAILED|CANCELLED|TIMEOUT)$ ]]; }

# Usage: ends_as STATE JOB PATTERN. Waits for the end of the job, whose output must match the pattern.
ends_as() {
    within 300 has_ended "$2" && [ "$(state "$2")" = "$1" ] && grep -Eq "$3" "bruit-load-$2.txt" && return
    state "$2"
    cat "bruit-load-$2.txt"
    return 1
}

delivers_all() { ends_as COMPLETED "$1" '^delivered .*\(100\.000 %\)'; }

# Usage: fails_at_once JOB CAUSE. The job must not have waited for its members until the time was over.
fails_at_once() { ends_as FAILED "$1" "$2" && ! grep -E 'no agent|after 2m' "bruit-load-$1.txt"; }

# Usage: runs_agents COUNT HOST...
runs_agents() {
    local n
    for n in "${@:2}"; do [ "$(on_host "$n" ss -Hlunp | grep -c '"bruit"')" -eq "$1" ] || return 1; done
}

no_agents() { ! grep -qsx bruit /proc/[0-9]*/comm; }

# Checks that no agent runs, and that no node has a temporary file. Removes such files, so that they fail only one check.
nothing_is_left() {
    within 60 no_agents && ! find ../tmp -mindepth 2 -depth -print -delete | grep .
}

start_slurm
mkdir -m 777 jobs
cd jobs
ln -s ../contrib .

read -ra documented < <(grep -m 1 '^sbatch ' ../docs/load.md)
job=$(as_user "${documented[@]}" | grep -o '[0-9]*$')
check "the command of docs/load.md gives one report of 16 agents" ends_as COMPLETED "$job" '^16 agents, of which 0-n1 publishes'
cat "bruit-load-$job.txt"
check "the other agents have the names of their own hosts" grep -Eq '^[0-9]+-n([2-9]|1[0-6]) ' "bruit-load-$job.txt"
check "it leaves nothing" nothing_is_left

short=(--rate 100 --duration 1s)
job=$(submit '--partition=aliases --nodes=2' "${short[@]}")
check "agents join by NodeAddr" delivers_all "$job"

first=$(submit '--nodelist=n[1-4]' --rate 10 --duration 9m)
check "a job starts an agent on each of its nodes" within 120 runs_agents 1 1 2 3 4
job=$(submit '--nodelist=n[1-4]' "${short[@]}")
check "a second job on the same nodes delivers all rumors" delivers_all "$job"
check "the first job goes on" [ "$(state "$first")" = RUNNING ]
as_user scancel "$first"
within 120 has_ended "$first"
check "a finished job and a cancelled one leave nothing" nothing_is_left

# Only one of the four agents fails, so Slurm ends the others.
on_host 3 env XDG_CONFIG_HOME=/run/other bruit agent --in-memory --bind 0.0.0.0:4100 --control /run/other.sock 2>../other.log &
within 60 runs_agents 1 3
job=$(BRUIT_BIND=0.0.0.0:4100 submit '--nodelist=n[1-4]' "${short[@]}")
check "a port that is in use fails the job at once, with the cause" fails_at_once "$job" '4100.*in use'
bruit leave --control /run/other.sock >/dev/null
check "it leaves nothing" nothing_is_left

job=$(submit '--nodelist=n[1-4]' --rate many)
check "a wrong argument fails the job at once, with the cause" fails_at_once "$job" "invalid value 'many'"
check "it leaves nothing" nothing_is_left
finish
