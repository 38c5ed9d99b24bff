#!/usr/bin/env bash
# Checks that a static program finds its seed by name, and loads no module that /etc/nsswitch.conf lists. Such a module
# is built for the glibc of the host, and can crash a program that contains another one. The module here always does.
# Usage: static-lookup.sh BRUIT. It needs a C compiler, and root for namespaces of its own.
set -euo pipefail
[ -x "${1:-}" ] || { echo "usage: $0 BRUIT, with the path of a static program" >&2; exit 2; }

if [ $$ != 1 ]; then
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    env -i PATH="$PATH" HOME="$folder" unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0" "$(realpath "$1")"
    exit
fi

cd "$HOME"
echo '__attribute__((constructor)) static void crash(void) { __builtin_trap(); }' | cc -shared -nostdlib -x c - -o libnss_crash.so.2
echo 'hosts: crash files' >nsswitch.conf
echo '127.0.0.1 seed.test' >hosts
for file in nsswitch.conf hosts; do mount --bind "$file" "/etc/$file"; done
ip link set lo up

export LD_LIBRARY_PATH=$PWD
"$1" agent --name a --bind 127.0.0.1:4101 --control a.sock &
"$1" agent --name b --bind 127.0.0.1:4102 --control b.sock --join seed.test:4101 &
"$1" wait --members 2 --control a.sock --timeout 60s
echo "ok    the agent has joined its seed by name"
