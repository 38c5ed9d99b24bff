# shellcheck shell=bash
# The functions that the scripts of this folder share. Sourcing this file goes to the root of the checkout.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CARGO_TERM_COLOR=never CARGO_INCREMENTAL=0 LC_ALL=C TZ=UTC RUST_BACKTRACE=1 PYTHONDONTWRITEBYTECODE=1

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

fail() {
    echo "error: $*" >&2
    exit 1
}

have() { command -v "$1" >/dev/null; }

# Usage: need PROGRAM [PACKAGE...]. Installs Debian's packages, unless the program is there.
need() {
    have "$1" && return
    [ $# -eq 1 ] || shift
    { [ "$(id -u)" -eq 0 ] && have apt-get; } || fail "install $* (the names in Debian), or run this as root on a system with apt-get"
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$@" >/dev/null
}

# Usage: need_crate NAME VERSION. The program is built for debugging, since it takes longer to build than to run.
need_crate() { CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --locked --debug "$1@$2"; }

# Usage: python_with NAME PACKAGE... Makes a Python environment in the folder `$scratch/NAME`.
python_with() {
    "${PYTHON:-python3}" -m venv "$scratch/$1"
    "$scratch/$1/bin/pip" install --quiet --disable-pip-version-check --no-compile "${@:2}"
}

# Runs tests, and fails if one says that this machine lacks something that it needs.
without_omissions() {
    "$@" 2>&1 | tee "$scratch/output"
    ! grep -o 'not run: .*' "$scratch/output" || fail "the tests above have not run; give them what they need"
}

# Usage: cargo_with dev|ci COMMAND ARGUMENT... Other packages would mean other features, and so another build of the library.
cargo_with() {
    local packages=(--workspace)
    [ "$1" = dev ] || packages=(-p bruit -p bruit-cli -p bruit-lab -p bruit-benches --features bruit-benches/instructions)
    cargo "$2" --locked --profile "$1" "${packages[@]}" "${@:3}"
}

# Usage: built dev|ci PROGRAM. Builds a program, and prints its path. With a test, it gets the library that the tests have.
built() {
    cargo_with "$1" build --quiet --bin "$2" --test trace --message-format json-render-diagnostics |
        sed -n 's|.*"executable":"\([^"]*/'"$2"'\)".*|\1|p'
}

built_bruit() { built "$1" bruit; }

# Usage: build_static FOLDER. Builds the static program as FOLDER/bruit. The script for images checks that it needs no libraries.
build_static() {
    contrib/container/image.sh "$scratch/image.tar"
    tar -xOf "$scratch/image.tar" layer.tar | tar -x -C "$1" bruit
}

# Usage: play FROM..TO [OPTION...]. Plays random histories with debug assertions, and leaves the report in `$scratch/report`.
play() {
    local lab
    lab=$(built dev bruit-lab)
    echo "histories of the seeds $*"
    # With a fixed threshold, glibc maps the large tables of each node anew, and does not clear used memory for them.
    MALLOC_MMAP_THRESHOLD_=262144 "$lab" swarm --seeds "$@" >"$scratch/report" || { cat "$scratch/report"; return 1; }
    tail -n 4 "$scratch/report"
}

# Usage: fuzz_with SANITIZER SEED PERCENT. Fuzzes each target from the committed corpus, with a share of its usual inputs.
#
# The same code and seed give the same inputs. For this, the corpus is listed in a fixed order, and libFuzzer does not copy
# compared values into inputs, since some of them are addresses.
fuzz_with() {
    local entry target
    # RUSTC_BOOTSTRAP lets a stable compiler take the option for sanitizers.
    local -x RUSTFLAGS=-Cdebuginfo=0 RUSTC_BOOTSTRAP=1 ASAN_OPTIONS=detect_leaks=0
    need_crate cargo-fuzz 0.13.2
    for entry in decode:1500000 node:6000 sealed_node:6000 key_file:1000000 capture:300000 config:30000 http:250000 requests:100000; do
        target=${entry%:*}
        printf '%s,' "$PWD/fuzz/corpus/$target"/* | sed 's/,$//' >"$scratch/seeds"
        cargo fuzz run --no-trace-compares --sanitizer "$1" "$target" "$(mktemp -d -p "$scratch")" -- \
            -seed_inputs="@$scratch/seeds" -runs="$((${entry#*:} * $3 / 100))" -seed="$2" \
            -use_cmp=0 -reload=0 -rss_limit_mb=2048 -timeout=60 2>"$scratch/log" || { tail -n 100 "$scratch/log"; return 1; }
        echo "$target: $(grep -w DONE "$scratch/log")"
    done
}

# Usage: run_sections 'SECTION...' [SECTION...]. Calls the named functions, or all of the list, until one fails.
run_sections() {
    local known began
    read -rd '' -a known <<<"$1" || true
    shift
    [ $# -gt 0 ] || set -- "${known[@]}"
    for section; do
        [[ " ${known[*]} " == *" $section "* ]] || fail "there is no section '$section'. The sections are: ${known[*]}"
    done
    trap '[ $? -eq 0 ] || echo "FAILED. To repeat the section: $0 $section"; rm -rf "$scratch"' EXIT
    for section; do
        echo "=== $section"
        began=$SECONDS
        "$section"
        printf '%5d s  %s\n' "$((SECONDS - began))" "$section" >>"$scratch/times"
    done
    printf '=== passed\n%s\n%5d s  in all\n' "$(<"$scratch/times")" "$SECONDS"
}
