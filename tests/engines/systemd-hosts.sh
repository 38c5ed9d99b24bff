# shellcheck shell=bash
# The hosts of systemd.sh: containers with systemd as process 1. The files of host N are in hosts.d/N, except for /usr,
# which all hosts share with the test.

# Makes stand-ins for the commands with which the manual reaches other hosts. They enter the container, as root.
make_stand_ins() {
    cat >bin/ssh <<'END'
#!/bin/bash
read -r pid _ </run/test/hosts.d/"${1##*-}".pid
exec nsenter --all --target "$pid" env -i -C /root PATH=/usr/local/bin:/usr/sbin:/usr/bin bash -eo pipefail -c "${*:2}"
END
    cat >bin/scp <<'END'
#!/bin/bash
host=${*: -1}
exec cp -p "${@:1:$#-1}" "/run/test/hosts.d/${host//[^0-9]/}/root"
END
    chmod +x bin/ssh bin/scp
}

# Usage: make_host N. Makes the files of a new host, on which nothing of bruit is installed. Its `sudo` is a stand-in too.
make_host() {
    local root=hosts.d/$1 name
    [ -e "/run/netns/n$1" ] || add_host "$1"
    mkdir -p "$root"/{etc/systemd/system,root,usr,local/bin,var/log/journal}
    for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
    ln -s ../usr/lib/os-release "$root/etc/os-release"
    systemd-id128 new >"$root/etc/machine-id"
    printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/:/bin/sh >"$root/etc/passwd"
    printf '%s\n' root:x:0: nogroup:x:65534: >"$root/etc/group"
    echo 'hosts: files' >"$root/etc/nsswitch.conf"
    echo 'multi on' >"$root/etc/host.conf"
    printf '198.18.0.%s bruit.example\n' 1 2 3 >"$root/etc/hosts"
    printf '#!/bin/sh\nexec "$@"\n' | install /dev/stdin "$root/local/bin/sudo"
    # These units only take time, or wait for a console.
    for name in ldconfig console-getty systemd-{logind,hwdb-update,journal-catalog-update}; do
        ln -s /dev/null "$root/etc/systemd/system/$name.service"
    done
}

# Usage: power_on N [NAME]. Returns when process 1 exists.
power_on() {
    local root=$PWD/hosts.d/$1 hierarchy
    (
        # systemd-nspawn takes over the cgroup in which it starts.
        for hierarchy in /sys/fs/cgroup/{systemd,unified,.}; do
            [ -e "$hierarchy/cgroup.procs" ] || continue
            mkdir -p "$hierarchy/$BASHPID"
            echo "$BASHPID" >"$hierarchy/$BASHPID/cgroup.procs"
        done
        # shellcheck disable=SC2016
        exec unshare --mount sh -ec 'mount --bind /usr "$0/usr"; mount --bind "$0/local" "$0/usr/local"; exec "$@"' "$root" \
            systemd-nspawn --boot --directory "$root" --machine "n$1" --hostname "${2:-host-$1}" --register=no --keep-unit \
            --link-journal=no --resolv-conf=off --timezone=off --console=passive --capability=CAP_IPC_LOCK \
            --network-namespace-path="/run/netns/n$1"
    ) >>nspawn.log 2>&1 &
    within 60 note_process_one "$1" $!
}

# Usage: note_process_one N NSPAWN. Writes the ids of process 1 and of its parent to a file.
note_process_one() {
    local pid
    pid=$(<"/proc/$2/task/$2/children") && pid=${pid% } && grep -qx systemd "/proc/$pid/comm" && echo "$pid $2" >"hosts.d/$1.pid"
}

# Usage: boot N [NAME]. Fails unless the boot ends.
boot() { power_on "$@" && within 80 on "$1" systemctl is-active multi-user.target; }

# Usage: end_hosts SIGNAL N... Sends the signal to process 1 of all these hosts at once, and waits for their end.
end_hosts() {
    local n pid parent pids=() parents=()
    for n in "${@:2}"; do
        read -r pid parent <"hosts.d/$n.pid" && rm "hosts.d/$n.pid" || return
        pids+=("$pid") parents+=("$parent")
    done
    kill -s "$1" "${pids[@]}" || return
    for parent in "${parents[@]}"; do within 120 test ! -e "/proc/$parent" || return; done
}

shut_down() { end_hosts RTMIN+4 "$@"; }
# Unlike a real power cut, this keeps what the kernel has not yet written to the disk.
cut_power() { end_hosts KILL "$@"; }

# Usage: scrap N... The hosts are lost, with their disks.
scrap() {
    local n
    cut_power "$@"
    for n in "$@"; do rm -r "hosts.d/$n"; done
}

# Usage: on N CODE... Runs shell code as root, with the variable that the manual asks for.
# shellcheck disable=SC2029
on() { ssh "host-$1" "export BRUIT_CONTROL=/run/bruit/bruit.sock; ${*:2}"; }

# Writes the end of each running host's journal to a file that is shown if the test fails.
save_journals() {
    local file n
    for file in hosts.d/*.pid; do
        [ -e "$file" ] || continue
        n=${file//[^0-9]/}
        on "$n" journalctl --no-pager -u bruit -n 50 >"host-$n.log" 2>&1 || true
    done
}
