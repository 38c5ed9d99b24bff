#!/usr/bin/env bash
# Follows docs/{operations,encryption,changes}.md on hosts with a real systemd, with contrib/systemd/bruit.service.
# Usage: systemd.sh BRUIT
# shellcheck source-path=SCRIPTDIR disable=SC2329,SC2016 # `check` calls the functions, and the hosts expand the variables.
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/systemd-hosts.sh"
. "$(dirname "$0")/systemd-steps.sh"

isolate "${1:-}" systemd systemd-container curl passwd procps

# Deploy

# Installs a service that needs a member.
add_dependent_service() {
    local folder=hosts.d/1/etc/systemd/system
    printf '%s\n' '[Service]' 'ExecStart=/bin/sleep infinity' '[Install]' WantedBy=multi-user.target >"$folder/app.service"
    mkdir "$folder/app.service.d"
    from_manual operations Wants=bruit.service >"$folder/app.service.d/bruit.conf" && quietly on 1 systemctl enable app
}

reboot_host() { shut_down "$1" && boot "$1"; }

deploy() {
    local n
    cluster=(1 2 3)
    for n in "${cluster[@]}"; do new_host "$n"; done
    add_dependent_service
    make_key
    each install_key
    # The part `encryption` turns encryption on while the cluster runs.
    each configure key_file 'unsealed = true'
    check "the file of the manual is valid" quietly on 1 "$(command_in_manual operations 'bruit config check')"
    mv hosts.d/1/etc/hosts{,.later}
    check "the service starts while no seed resolves" enable_service 1
    check "it is healthy then" quietly on 1 curl -fsS http://127.0.0.1:9464/healthz
    check "a reload ends then" quietly reload 1
    check "a reload with a mistake fails then" reload_fails 1 'joim = []' 'unknown key `joim`'
    mv hosts.d/1/etc/hosts{.later,}
    check "a boot ends while all seeds are down" reboot_host 1
    check "the status says that the agent is joining" says 1 'systemctl status bruit' 'Status: "still joining'
    check "it is not ready" refuses 1 'curl -fsS http://127.0.0.1:9464/readyz' 503
    check "a reload ends while it is joining" quietly reload 1
    check "a service that needs a member tries again" eventually unit_has 1 'NRestarts=[1-9].*' app
    check "the other hosts join" each enable_service
    check "the first check passes" quietly on 1 "$(command_in_manual operations 'bruit wait'); bruit doctor"
    check "the status says that the agent is a member" eventually says 1 'systemctl status bruit' 'Status: "member of'
    check "the service that needs a member runs" eventually unit_has 1 SubState=running app
    check "writes reach all members" write_keys
}

commands() {
    local nobody='setpriv --reuid nobody --regid nogroup --clear-groups'
    check "root is told how to reach the service" \
        refuses 1 'env -u BRUIT_CONTROL bruit members' "$(command_in_manual operations 'export BRUIT_CONTROL')"
    check "other users are told to be root" refuses 1 "$nobody env -u BRUIT_CONTROL bruit members" 'only root may'
    check "they cannot use the socket" refuses 1 "$nobody bruit members" 'Permission denied'
}

watchdog() {
    on 3 systemctl kill --signal STOP bruit
    check "the watchdog restarts an agent that stands still" eventually unit_has 3 NRestarts=1
    check "it has all keys again" has_all_keys
}

load_test() {
    local command
    command=$(from_manual load '$ bruit load --cluster' | sed -n '1s/^\$ //p')
    on 2 "$command" >load.txt || true
    cat load.txt
    check "the load test reports on three agents" grep -q '^3 agents, of which host-2 publishes' load.txt
    check "it delivers all rumors" grep -Eq '^delivered .*\(100\.000 %\)' load.txt
}

# Reload and journal

# Usage: reload_fails N LINE CAUSE. With this line and a new tag, the reload fails, and the same agent goes on.
reload_fails() {
    local file=hosts.d/$1/etc/bruit.toml pid status=0
    pid=$(on "$1" systemctl show -p MainPID bruit)
    cp "$file" good.toml
    configure "$1" "$2" 'tags = { refused = "yes" }'
    refuses "$1" 'systemctl reload bruit' 'Job for bruit.service failed' && warns "$1" err "$3" &&
        unit_has "$1" "$pid" && unit_has "$1" ActiveState=active && ! on "$1" bruit tags 2>&1 | grep refused || status=1
    cp good.toml "$file"
    return "$status"
}

reloads() {
    configure 1 'tags = { role = "db" }'
    check "a reload returns when it is applied" says 1 'systemctl reload bruit; bruit tags' '^role=db$'
    check "a reload with a mistake fails, with the cause" reload_fails 1 'zon = "a"' 'unknown key `zon`'
    check "the next reload succeeds" quietly reload 1 tags 'zone = "a"'
    check "a change that needs a restart is a warning" warns 1 warning 'need a restart: zone'
    configure 1 zone
    check "a reload reaches an agent whose file names another socket" quietly reload 1 'control = "/run/bruit/other.sock"'
    check "and one that was started with another socket" reloads_after_restart 'control = "/run/bruit/other.sock"'
    check "and one that was started without any" reloads_after_restart control
    quietly restart 1 'control = "/run/bruit/bruit.sock"'
}

reloads_after_restart() { quietly restart 1 "$1" && reload_fails 1 "seeds$RANDOM = 1" 'unknown key `seeds'; }

journal() {
    check "ordinary lines have the priority info" warns 2 info ' started '
    check "journalctl -p warning shows only the warning" \
        says 2 'journalctl -u bruit -o cat -p warning | grep -cE " (started|joined|up) |not encrypted"' '^1$'
    check "a line feed in a value makes no line of its own" \
        reload_fails 2 'leave_timeout = "\\n<0>forged"' 'leave_timeout: .*<0>forged'
    quietly reload 2 'log_format = "json"'
    quietly reload 2 'zone = "json"'
    check "lines of JSON have priorities too" warns 2 warning '^\{"schema":1,.*need a restart: zone'
    configure 2 zone log_format 'first = 1' 'second = 2'
    check "a start with mistakes fails" refuses 2 'systemctl restart bruit' 'Job for bruit.service failed'
    check "the first line of its message is an error" warns 2 err '^error: .*unknown key `second`'
    check "and so is the second line" warns 2 err '^  .*unknown key `first`'
    check "it starts with the corrected file" quietly restart 2 first second
}

# Encryption and label

encrypt_running_cluster() {
    each restart unsealed 'key_file = "/etc/bruit.key"' 'accept_unsealed = true' 'send_unsealed = true' && is_whole &&
        undisturbed each reload send_unsealed && undisturbed each reload accept_unsealed
}

is_encrypted() { each says 'bruit info --json' '"accepts_unsealed":false,"sends_unsealed":false'; }
key_ids() { on "$1" bruit info --json | grep -oP '"keys":\[\K[^]]*' | tr -d '"'; }
has_key() { [ "$(key_ids "$1")" = "$2" ]; }

# Runs the commands of the manual on host 1, with the real ids. The old key is the only one before.
replace_key() {
    local script old
    old=$(key_ids 1) || return
    script=$(from_manual encryption 'bruit keyring use' |
        sed "s/use 7a/use \$(bruit keyring list | grep -oE '^[0-9a-f]{2} ' | grep -v $old)/; s/remove 3f/remove $old/")
    quietly env -C hosts.d/1/root bash -ec "bruit() { ssh host-1 BRUIT_CONTROL=\$BRUIT_CONTROL bruit \"\$@\"; }; $script" &&
        new_key=$(key_ids 1) && [ "${#new_key}" = 2 ] && [ "$new_key" != "$old" ] && each has_key "$new_key"
}

# Usage: write_key_files FILE... Waits until all agents have taken these keys, in this order.
write_key_files() {
    local n before
    before=$(key_ids 1)
    for n in "${cluster[@]}"; do cat "$@" >"hosts.d/$n/etc/bruit.key"; done
    eventually keys_differ_from "$before" && eventually each has_key "$(key_ids 1)"
}

keys_differ_from() { ! has_key 1 "$1"; }

# Usage: another_key FILE OPTION... Makes a key whose id the cluster has never had, since it refuses that of a removed key.
another_key() { cat ./*.key | install -m 600 /dev/stdin used.keys && quietly bruit keygen "$@" --beside used.keys; }

replace_key_by_hand() {
    cp hosts.d/1/etc/bruit.key old.key && another_key next.key --cipher aes-256-gcm &&
        write_key_files old.key next.key && write_key_files next.key old.key && write_key_files next.key &&
        each says 'bruit info' 'AES-256-GCM'
}

# Host 3 is down while the others replace the key. It must say so, and join when it has got the key.
catch_up_with_key() {
    local old new
    old=$(key_ids 1) && another_key missed.key && on 3 systemctl stop bruit &&
        quietly on 1 'bruit wait --members 2 --exactly --timeout 120s; bruit keyring install -' <missed.key &&
        quietly on 2 bruit keyring install - <missed.key && new=$(key_ids 1 | cut -d , -f 2) &&
        quietly on 1 "bruit keyring use $new; bruit keyring remove $old" && on 3 systemctl start bruit &&
        warns 3 warning "unknown_key.* $new" && quietly on 3 bruit keyring install - <missed.key &&
        eventually each has_key "$new" && is_whole && each on bruit keyring install
}

encryption() {
    check "a running cluster is encrypted in three steps" encrypt_running_cluster
    check "all agents demand encryption" is_encrypted
    check "the key is replaced" undisturbed replace_key
    check "the agents restart" each restart
    check "they have only the new key then" each has_key "${new_key:-}"
    check "the key is replaced by editing the files" undisturbed replace_key_by_hand
    check "an agent that has missed a key catches up" catch_up_with_key
    check "a reload fails if the key file is missing" reload_fails 1 'key_file = "/etc/none.key"' 'none.key'
}

change_label() {
    each reload 'accept_cluster = "billing"' && is_whole &&
        each reload 'cluster = "billing"' 'accept_cluster = "orders"' && is_whole &&
        each reload accept_cluster && each says 'bruit info' '^cluster +billing$'
}

label() {
    check "a reload that skips a step of the label fails" reload_fails 1 'cluster = "billing"' 'would split the cluster'
    check "the label changes in three steps" undisturbed change_label
}

# Resize, and replace a host

voter='tags = { votes = "yes" }'

# Usage: leave N. The agent must stay down, and the others must know that it has left.
leave() {
    quietly on "$1" bruit leave && drop_member "$1" && eventually unit_has "$1" SubState=dead &&
        eventually each says 'bruit members --state left' "^host-$1 "
}

declare_voters() {
    each reload "$voter" && each restart 'voters = 3' 'voter_tag = "votes=yes"' 'fence_ttl = "3s"' && voters_are 3 3
}

add_voter() { add_member 4 && is_whole && voters_are 4 3 && each reload 'voters = 4' && voters_are 4 4; }
remove_voter() { each reload 'voters = 3' && quietly reload 4 tags && voters_are 3 3; }
replace_voter() { quietly reload 4 "$voter" && voters_are 4 3 && leave 3 && voters_are 3 3; }

change_voter_tag() {
    each reload 'tags = { votes = "yes", role = "db" }' && each reload 'voter_tag = "role=db"' &&
        each reload 'tags = { role = "db" }' && voters_are 3 3
}

resize() {
    check "three voters are declared" declare_voters
    check "a fourth member and voter is added" add_voter
    check "it has all keys" has_all_keys
    check "a voter is removed" remove_voter
    quietly on 3 "$(command_in_manual changes 'bruit tags --set')"
    check "a member is marked" eventually says 1 'bruit members --tag state=draining' '^host-3 '
    check "a voter is replaced, and its agent stays down" replace_voter
    scrap 3
    check "the voter tag changes" change_voter_tag
}

# Usage: lose N... Waits until host 1 has noticed.
lose() { scrap "$@" && drop_member "$@" && quietly on 1 "bruit wait --members ${#cluster[@]} --exactly --timeout 120s"; }
is_dead() { eventually says 1 'bruit members --state dead' "^$1 "; }

replace_with_same_name() {
    lose 4 && add_member 5 host-4 && has_all_keys && says 1 'bruit members' '^host-4 +alive +198.18.0.5:' && voters_are 3 3
}

replace_with_other_name() {
    lose 5 && is_dead host-4 && add_member 6 && has_all_keys && voters_are 3 3 && quietly on 2 bruit remove host-4 &&
        eventually on 1 '! bruit members --state dead | grep host-4'
}

replace_most_voters() {
    lose 2 6 && is_dead host-2 && is_dead host-6 &&
        quietly on 1 "bruit wait --standing minority --timeout 120s; $(command_in_manual changes 'bruit force-voters-gone')" &&
        add_member 7 && add_member 8 && quietly on 1 'bruit remove host-2; bruit remove host-6' && voters_are 3 3 && has_all_keys
}

replace_hosts() {
    check "a lost host is replaced under its name, at another address" replace_with_same_name
    check "a lost host is replaced under another name" replace_with_other_name
    check "two of three voters are lost and replaced" replace_most_voters
}

# The data folder

restart_all_services() { each on systemctl stop bruit && each unit_has Result=success && each on systemctl start bruit; }
reboot_all() { shut_down "${cluster[@]}" && each boot; }

survive_power_cut() {
    quietly on 1 bruit set last word --wait 1 --stored --timeout 60s && cut_power "${cluster[@]}" && each boot &&
        has_all_keys && each says 'bruit get last' word
}

# Host 1 is the last seed.
restart_without_seeds() {
    shut_down "${cluster[@]}" && drop_member 1 && each boot &&
        each on 'bruit wait --members 2 --standing majority --timeout 120s' && each has_keys
}

data_folder() {
    check "all services stop and start" restart_all_services
    check "the keys survive" has_all_keys
    check "all hosts reboot" reboot_all
    check "the keys survive" has_all_keys
    check "the keys survive a power cut" survive_power_cut
    check "the agents find each other without any seed" restart_without_seeds
    configure 7 'name = "other"'
    check "an agent refuses the folder of another name" refuses 7 'systemctl restart bruit' failed
    check "the journal says why" warns 7 err 'another name, host-7'
}

# Other clusters

# Usage: start_anew N... Scraps all hosts, and makes these.
start_anew() {
    local n
    scrap "${cluster[@]}"
    rm -rf hosts.d/* ./*.key
    cluster=("$@")
    for n in "$@"; do new_host "$n"; done
}

encrypt_new_cluster() {
    make_key && each install_key && each enable_service && is_whole && is_encrypted
}

stop_encrypting() {
    undisturbed each reload 'accept_unsealed = true' && undisturbed each reload 'send_unsealed = true' &&
        each restart key_file accept_unsealed send_unsealed 'unsealed = true' &&
        is_whole && each on '! bruit info --json | grep accepts_unsealed'
}

new_encrypted_cluster() {
    start_anew 1 2
    check "a new cluster is encrypted from its start" encrypt_new_cluster
    check "it goes back to no encryption in three steps" stop_encrypting
}

runs_in_real_time() {
    says 1 'ps -L -o cls=,rtprio= -p "$(systemctl show --value -p MainPID bruit)"' '^ *FF +10$' &&
        says 1 'grep VmLck "/proc/$(systemctl show --value -p MainPID bruit)/status"' ' [1-9][0-9]* kB'
}

real_time() {
    local budget=/sys/fs/cgroup/cpu/cpu.rt_runtime_us
    # The cgroup of the test has no time for real-time threads at first.
    if [ -e "$budget" ] && ! echo 100000 >"$budget" || ! chrt --fifo 10 true; then
        echo "not run: the drop-in of docs/tuning.md: this machine permits no real-time priority"
        return
    fi
    if ! prlimit --rtprio=10 --memlock=unlimited true 2>/dev/null; then
        echo "not run: the two limits in the drop-in of docs/tuning.md: they need CAP_SYS_RESOURCE. Capabilities replace them"
        printf '%s\n' '[Service]' PrivateUsers=no {CapabilityBoundingSet,AmbientCapabilities}'=CAP_SYS_NICE CAP_IPC_LOCK' |
            drop_in 1 capabilities
    fi
    configure 1 'profile = "realtime"' 'realtime_priority = 10' 'lock_memory = true'
    check "the unit alone refuses real time" refuses 1 'systemctl restart bruit' failed
    check "the journal names the remedy" warns 1 err 'LimitRTPRIO|LimitMEMLOCK'
    from_manual tuning LimitRTPRIO | drop_in 1 override
    check "the agent starts with the drop-in of docs/tuning.md" quietly restart 1
    check "it has the priority, and locked memory" runs_in_real_time
}

runs_new_program() { on "$1" 'cmp "/proc/$(systemctl show --value -p MainPID bruit)/exe" bruit; test -d /var/lib/bruit/'; }

upgrade() {
    start_anew 1 2 3
    check "an encrypted cluster runs" encrypt_new_cluster
    check "it takes keys" write_keys
    mkdir new
    cp bin/bruit contrib/systemd/bruit.service new
    # One more byte tells the new program from the one that runs.
    echo >>new/bruit
    check "the hosts are upgraded one by one" \
        quietly env -C new timeout 300 bash -c "$(from_manual changes 'scp bruit bruit.service')"
    check "all run the new program, with a data folder" each runs_new_program
    check "the keys survive" has_all_keys
    check "a reload works then" each reload
    check "doctor finds no fault" quietly on 1 bruit doctor
}

make_stand_ins
trap save_journals EXIT
for part in deploy commands journal reloads load_test watchdog encryption label resize replace_hosts data_folder \
    new_encrypted_cluster real_time upgrade; do
    echo "# $part, after $SECONDS s"
    $part
    # Each part needs the cluster as the one before has left it.
    [ "$failed" -eq 0 ] || break
done
finish
