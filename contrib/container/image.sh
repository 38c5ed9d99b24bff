#!/usr/bin/env bash
# Writes the image `bruit:latest` to an archive. It needs Linux and GNU tar, but no base image and no container engine.
#
#   contrib/container/image.sh bruit.tar            # builds the program, which needs glibc 2.34 or later
#   contrib/container/image.sh bruit.tar PROGRAM    # takes a static program, which may be for another processor
#
#   docker load -i bruit.tar
#   docker run --hostname a -v bruit-key:/etc/bruit -v bruit-a:/var/lib/bruit bruit
#
# The key is /etc/bruit/cluster.key. An agent without seeds makes it, and the others need the same volume, or a copy that
# only the user 65532 may read. The data folder is /var/lib/bruit/LABEL/NAME.
#
# The program looks names up only in /etc/hosts and DNS.
# The image has nothing but the program. It has no shell, so `on_event` cannot run programs. To reach the control socket
# from outside, mount a folder at /run/bruit that the user 65532 may write to.
set -euo pipefail
export LC_ALL=C

fail() {
    echo "error: $*" >&2
    exit 1
}

# Builds the static program, and prints its path.
build() {
    cd "$(dirname "$0")/../.."
    cargo rustc --release --locked -p bruit-cli --bin bruit --message-format json-render-diagnostics -- -C target-feature=+crt-static |
        sed -n 's/.*"executable":"\([^"]*\)".*/\1/p'
}

# Prints the name that images have for the processor of a program. The bytes are the magic number and `e_machine` of ELF.
architecture() {
    case $(od -An -tx1 -w20 -N20 <"$1") in
    ' 7f 45 4c 46 '*' 3e 00') echo amd64 ;;
    ' 7f 45 4c 46 '*' b7 00') echo arm64 ;;
    *) fail "$1 is not a program for Linux on x86-64 or AArch64" ;;
    esac
}

# Writes an archive that depends only on the contents of its files.
pack() { tar --sort=name --mtime=@0 --numeric-owner --mode=u+rw,go=u-w "$@"; }

if [ $# -lt 1 ] || [ $# -gt 2 ] || [[ $1 == -* ]]; then
    echo "usage: $0 ARCHIVE [PROGRAM]" >&2
    exit 2
fi
program=${2:-$(build)}
[ -f "$program" ] || fail "there is no file $program"
[ ! "$1" -ef "$program" ] || fail "the archive would replace the program $program; give it another name"
architecture=$(architecture "$program")
# A dynamically linked program names its loader directly after its headers.
if grep -aq '/ld-[a-z]' <(head -c 4096 <"$program"); then
    fail "$program is linked dynamically, and the image has no libraries; leave it out, and this script builds a static one"
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{etc,run,var/lib}/bruit
install -- "$program" "$work/bruit"
pack -cf "$work/layer.tar" -C "$work" --owner=0 --group=0 --no-recursion bruit etc run var var/lib
pack -rf "$work/layer.tar" -C "$work" --owner=65532 --group=65532 etc/bruit run/bruit var/lib/bruit
cat >"$work/config.json" <<END
{
  "os": "linux",
  "architecture": "$architecture",
  "config": {
    "User": "65532:65532",
    "ExposedPorts": {"4100/udp": {}},
    "Env": ["BRUIT_CONTROL=/run/bruit/bruit.sock", "XDG_CONFIG_HOME=/etc", "XDG_STATE_HOME=/var/lib"],
    "Volumes": {"/etc/bruit": {}, "/var/lib/bruit": {}},
    "Entrypoint": ["/bruit"],
    "Cmd": ["agent"]
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$work/layer.tar" | cut -c -64)"]}
}
END
# This is the full name of `bruit:latest`, by which Kubernetes looks for it.
echo '[{"Config": "config.json", "RepoTags": ["docker.io/library/bruit:latest"], "Layers": ["layer.tar"]}]' >"$work/manifest.json"
pack -c -C "$work" --owner=0 --group=0 manifest.json config.json layer.tar >"$1"
