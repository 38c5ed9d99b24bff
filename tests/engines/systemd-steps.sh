# shellcheck shell=bash disable=SC2016 # The hosts expand the variables.
# What systemd.sh does with its hosts, and what it asks them. The array `cluster` has the numbers of the hosts that
# should be members.
cluster=()

# Usage: from_manual PAGE TEXT. Prints the first block of code in docs/PAGE.md that contains the text.
from_manual() {
    local line block=
    while IFS= read -r line; do
        if [[ $line =~ ^\ *\`\`\`$ && $block == *"$2"* ]]; then
            printf %s "$block"
            return
        fi
        if [[ $line =~ ^\ *\`\`\` ]]; then block=; else block+=$line$'\n'; fi
    done <"/run/test/docs/$1.md"
    echo "docs/$1.md has no code with: $2" >&2
    echo false
    return 1
}

# Usage: command_in_manual PAGE BEGINNING. Prints the first command within a sentence of docs/PAGE.md that begins so.
command_in_manual() { grep -o -m 1 "\`$2[^\`]*\`" "/run/test/docs/$1.md" | tr -d '`' | grep -m 1 . || echo false; }

# Usage: quietly COMMAND... Shows the output only if the command fails.
quietly() {
    local output
    output=$("$@" 2>&1) || { echo "$output"; return 1; }
}

# Usage: eventually COMMAND... Repeats the command until it succeeds, and shows its output if it does not.
eventually() { within 120 "$@" || quietly "$@"; }

# Usage: each FUNCTION ARGUMENT... Calls the function for one host of the cluster after the other, with its number first.
each() {
    local n
    for n in "${cluster[@]}"; do quietly "$1" "$n" "${@:2}" || return; done
}

# Usage: says N COMMAND PATTERN. The command must succeed, and print a line that matches.
says() {
    local output
    if output=$(on "$1" "$2" 2>&1) && grep -Eq -- "$3" <<<"$output"; then return; fi
    echo "$output"
    return 1
}

# Usage: refuses N COMMAND PATTERN. The command must fail, and print a line that matches.
refuses() { says "$1" "! { $2; }" "$3"; }

# Usage: unit_has N PROPERTY=VALUE [UNIT]
unit_has() { says "$1" "systemctl show -p ${2%%=*} ${3:-bruit}" "^$2\$"; }

# Usage: warns N PRIORITY PATTERN. The journal has a line of the service with just this priority.
warns() { eventually says "$1" "journalctl -u bruit -o cat -p $2..$2" "$3"; }

# Usage: new_host N [NAME]. Boots a new host, and installs the program, the unit and the file of "Deploy".
new_host() {
    make_host "$1" && boot "$@" &&
        install bin/bruit "hosts.d/$1/local/bin/bruit" &&
        cp contrib/systemd/bruit.service "hosts.d/$1/etc/systemd/system/bruit.service" &&
        from_manual operations '# /etc/bruit.toml;' >"hosts.d/$1/etc/bruit.toml"
}

enable_service() { quietly on "$1" "$(command_in_manual operations 'systemctl enable')"; }
is_ready() { on "$1" curl -fsS http://127.0.0.1:9464/readyz; }

# Usage: configure N LINE... Puts each `KEY = VALUE` into the file of the host, and removes each KEY that has no value.
configure() {
    local file=hosts.d/$1/etc/bruit.toml line
    for line in "${@:2}"; do
        sed -i "/^${line%% *} = /d" "$file"
        [[ $line != *=* ]] || sed -i "1i $line" "$file"
    done
}

# Usage: reload N LINE...
reload() { configure "$@" && on "$1" systemctl reload bruit; }

# Usage: restart N LINE... Forgets earlier starts, since systemd permits only five in ten seconds.
restart() { configure "$@" && on "$1" 'systemctl reset-failed bruit; systemctl restart bruit' && eventually is_ready "$1"; }

# Usage: drop_in N NAME <TEXT
drop_in() {
    install -D -m 644 /dev/stdin "hosts.d/$1/etc/systemd/system/bruit.service.d/$2.conf" && on "$1" systemctl daemon-reload
}

# Steps 1 and 2 of "A key for the service".
make_key() { quietly on 1 "$(command_in_manual encryption 'bruit keygen')" && cp -p hosts.d/1/root/bruit.key .; }
# Step 3.
install_key() { scp bruit.key "host-$1": && on "$1" "$(from_manual encryption groupadd)"; }

# Usage: add_member N [NAME]. Starts an agent on a new host, with the file and the key of host 1.
add_member() {
    new_host "$@" && cp hosts.d/1/etc/bruit.key . && cp hosts.d/1/etc/bruit.toml "hosts.d/$1/etc" &&
        quietly install_key "$1" && enable_service "$1" && cluster+=("$1")
}

# Usage: drop_member N...
drop_member() {
    local n
    for n in "$@"; do mapfile -t cluster < <(printf '%s\n' "${cluster[@]}" | grep -vx "$n"); done
}

# Every agent sees just the members of the cluster, and each one's write reaches all.
is_whole() {
    each on "bruit wait --members ${#cluster[@]} --exactly --timeout 120s" && eventually each is_ready &&
        each on "bruit set probe/\$HOSTNAME $SECONDS --wait 1 --timeout 60s"
}

write_keys() { quietly on 1 'for i in {1..20}; do bruit set kept/$i value-$i; done; bruit set kept/last 1 --wait 1 --timeout 60s'; }
has_keys() { says "$1" 'bruit keys kept/ | grep -c value-' '^20$'; }
has_all_keys() { is_whole && each has_keys; }

# Usage: undisturbed COMMAND... Meanwhile no agent takes a member for dead, and afterwards the cluster is whole.
# This is not for restarts, which the others may see as a short crash.
undisturbed() {
    local since=$EPOCHREALTIME
    "$@" && is_whole && each on "! journalctl -u bruit -o cat --since @$since | grep -E '^[^ ]+ [^ ]+ failed '"
}

# Usage: voters_are UP DECLARED. All agents count so many, are in the majority, and have valid fences.
voters_are() {
    eventually each says 'bruit info --json' "\"voters\":\\{\"up\":$1,\"known\":[0-9]+,\"declared\":$2[,}]" &&
        each on 'bruit wait --standing majority --fence --timeout 120s'
}
