#!/usr/bin/env bash
# Tests the package under gunicorn, uWSGI, gevent and eventlet, which it installs into a temporary environment.
#
#   python/tests/servers.sh BRUIT    BRUIT is the program for the agents. PYTHON is the interpreter (python3).
set -euo pipefail

[ -x "${1:-}" ] || { sed -n '2,4s/^# \{0,1\}//p' "$0" >&2; exit 2; }
tests=$(cd "$(dirname "$0")" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

"${PYTHON:-python3}" -m venv "$scratch"
"$scratch/bin/pip" install --quiet --disable-pip-version-check --no-compile pytest gunicorn pyuwsgi gevent eventlet
ln -s "$(cd "$(dirname "$1")" && pwd)/$(basename "$1")" "$scratch/bin/bruit"
PATH=$scratch/bin:$PATH PYTHONPATH=$tests/.. PYTHONDONTWRITEBYTECODE=1 \
    "$scratch/bin/pytest" --quiet -p no:cacheprovider "$tests/under_servers.py"
