# shellcheck shell=bash
# Functions for the tests on real engines. CONTRIBUTING.md says how to run a test, and how to write one.
#
# A test sources this file and calls `isolate`, which starts the test again inside its namespaces. So the lines before
# that call run twice, and those after it only inside.
set -euo pipefail
export LC_ALL=C
passed=0 failed=0

# Fails the test with an exit code of its own, since this machine lacks something.
not_run() {
    echo "this machine cannot run the test: $*" >&2
    exit 77
}

# Usage: isolate BRUIT PACKAGE...
#
# Continues the test as process 1 of new namespaces, which have no route out. The kernel ends all their processes with it.
# Inside, the program BRUIT is in the PATH, and the files of Debian's packages are in /usr. The working folder is /run/test,
# with copies of `contrib` and `docs`. Files named *.log there are shown if the test fails. If the test has a function `prepare`,
# it is called before, with the path that the working folder has outside, and can bring in more.
isolate() {
    if [ $$ = 1 ] && [ -n "${ENGINE_FOLDER:-}" ]; then
        make_mounts
        make_network
        return
    fi
    if [ ! -f "$1" ] || [ ! -x "$1" ]; then
        echo "usage: $0 BRUIT, with the path of the program" >&2
        exit 2
    fi
    local namespaces=(--net --mount --uts --ipc --cgroup --pid --fork --kill-child --mount-proc) status=0
    [ "$(id -u)" -eq 0 ] || not_run "it needs root"
    unshare "${namespaces[@]}" true || not_run "it needs namespaces"
    command -v apt-get >/dev/null || not_run "it needs apt-get"

    folder=$(mktemp -d) cgroups=() inside=
    trap clean_up EXIT
    trap 'exit 130' INT TERM HUP
    chmod 755 "$folder"
    install -D "$1" "$folder/bin/bruit"
    cp -r "$(dirname "$0")"/../../{contrib,docs} "$folder"
    chmod -R a+rX "$folder"
    make_cgroups
    unpack iproute2 "${@:2}"
    if declare -F prepare >/dev/null; then prepare "$folder"; fi
    (
        for cgroup in "${cgroups[@]}"; do echo "$BASHPID" >"$cgroup/cgroup.procs"; done
        # Variables of the caller, such as a proxy or BRUIT_JOIN, must not reach the engine.
        exec env -i ENGINE_FOLDER="$folder" PATH=/run/test/bin:/usr/sbin:/usr/bin:/sbin:/bin \
            setpriv --pdeathsig KILL unshare "${namespaces[@]}" bash "$0" "$1"
    ) &
    inside=$!
    wait "$inside" || status=$?
    inside=
    [ "$status" -eq 0 ] || [ "$status" -eq 77 ] || find "$folder" -maxdepth 1 -name '*.log' -exec tail -v -n 15 {} +
    exit "$status"
}

# Ends the namespaces, and removes the cgroups and the folder.
clean_up() {
    local cgroup
    [ -z "$inside" ] || kill -KILL "$inside" || true
    for cgroup in "${cgroups[@]}"; do
        # A cgroup is busy until the kernel has ended its last process.
        within 60 find "$cgroup" -depth -type d -delete || echo "$cgroup could not be removed" >&2
    done
    rm -rf --one-file-system "$folder"
}

# Makes a cgroup below the present one in each hierarchy. The engine sees these as the roots.
make_cgroups() {
    local type at controllers path file
    while read -r type at controllers; do
        [ "$type" = cgroup ] || controllers=
        path=$(sed -n "s/^[0-9]*:$controllers://p" /proc/self/cgroup)
        path=$at${path%/}/bruit-${folder##*.}
        mkdir "$path" || not_run "it needs cgroups of its own"
        cgroups+=("$path")
        if [ "$controllers" = cpuset ]; then
            for file in cpus mems; do cat "$path/../cpuset.$file" >"$path/cpuset.$file"; done
        fi
        # By default, all hosts together would get no more of a busy machine than one process.
        [ ! -e "$path/cpu.shares" ] || echo 8192 >"$path/cpu.shares"
        [ ! -e "$path/cpu.weight" ] || echo 800 >"$path/cpu.weight"
        echo "$type $at $controllers"
    done >"$folder/cgroups" < <(findmnt -rn -t cgroup,cgroup2 -o FSTYPE,TARGET,FS-OPTIONS |
        sed -E 's/ r[ow],?/ /; s/(xattr|clone_children|release_agent=[^,]*),?//g; s/,$//')
}

# Unpacks Debian's packages, and those of their dependencies that this machine lacks, into `packages`. Nothing is
# installed, so no service starts and no user is added.
unpack() {
    local apt=$folder/apt name archive
    local options=(-qq -o Dir::State::lists="$apt/lists" -o Dir::Cache="$apt" -o Debug::NoLocking=1)
    mkdir -p "$apt"/{lists,archives}/partial
    apt-get "${options[@]}" update
    apt-get "${options[@]}" install -y --download-only --reinstall --no-install-recommends "$@" >/dev/null
    for name in bin sbin lib; do
        mkdir -p "$folder/packages/usr/$name"
        ln -s "usr/$name" "$folder/packages/$name"
    done
    for archive in "$apt"/archives/*.deb; do
        dpkg-deb --fsys-tarfile "$archive" | tar -x --keep-directory-symlink -C "$folder/packages"
    done
    rm -r "$apt"
}

# Hides the machine's sockets, temporary files and cgroups, and makes its root file system read-only.
make_mounts() {
    local path type at controllers
    cd "$ENGINE_FOLDER"
    mount -t tmpfs -o mode=755 run /run
    mkdir /run/test
    mount --no-canonicalize --bind . /run/test
    cd /run/test
    for path in /tmp /var/tmp /dev/shm; do mount -t tmpfs tmp "$path"; done
    mount -t overlay -o lowerdir=/run/test/packages/usr:/usr packages /usr || not_run "it needs overlayfs"
    mount -t sysfs sysfs /sys
    mount -t tmpfs -o mode=755 cgroup /sys/fs/cgroup
    while read -r type at controllers; do
        mkdir -p "$at"
        mount -t "$type" -o "rw,$controllers" cgroup "$at"
    done <cgroups
    printf '127.0.0.1 localhost\n198.18.0.254 head\n' >hosts
    echo 'nameserver 127.0.0.1' >resolv.conf
    mount --bind hosts /etc/hosts
    mount --bind resolv.conf /etc/resolv.conf
    mount -o remount,bind,ro /
}

# Makes the bridge of the hosts. The test itself runs on the host `head`.
make_network() {
    hostname head
    ip link set lo up
    # Without an address of its own, the bridge would change it as hosts are added.
    ip link add br0 address 02:00:00:00:00:fe type bridge || not_run "it needs bridges"
    ip addr add 198.18.0.254/24 dev br0
    ip link set br0 up
}

# Usage: add_host N. Makes the host nN with the address 198.18.0.N, a line in /etc/hosts, and the folder tmp/nN as its /tmp.
add_host() {
    ip netns add "n$1"
    ip link add "v$1" type veth peer name eth0 netns "n$1"
    ip link set "v$1" master br0 up
    printf '%s\n' "addr add 198.18.0.$1/24 dev eth0" 'link set eth0 up' 'link set lo up' | ip -n "n$1" -batch -
    install -d -m 1777 "/run/test/tmp/n$1"
    echo "198.18.0.$1 n$1" >>/run/test/hosts
}

# Usage: on_host N COMMAND... Unlike `ip netns exec`, this leaves the cgroups visible.
on_host() {
    # shellcheck disable=SC2016
    nsenter --net="/run/netns/n$1" unshare --uts --mount \
        sh -ec 'hostname "$0"; mount --bind "/run/test/tmp/$0" /tmp; exec "$@"' "n$1" "${@:2}"
}

# Usage: within SECONDS COMMAND... Repeats the command until it succeeds.
within() {
    local end=$((SECONDS + $1))
    until "${@:2}" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] || return 1
        sleep 0.5
    done
}

# Usage: check CLAIM COMMAND... The test goes on if the command fails. `set -e` has no effect within the command.
check() {
    if "${@:2}"; then
        passed=$((passed + 1))
        echo "ok    $1"
    else
        failed=$((failed + 1))
        echo "FAIL  $1"
    fi
}

# Prints the result, and ends the test.
finish() {
    echo "$passed passed, $failed failed"
    exit $((failed > 0))
}
