"""Checks the metrics of an agent, and that the alerts and the dashboard in contrib use only metrics that exist.

Usage: metrics.py BRUIT PROMTOOL, with the paths of both programs. Needs the package prometheus-client, which has a
strict parser.
"""

import json
import re
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

from prometheus_client import parser as classic_parser
from prometheus_client.openmetrics.parser import text_string_to_metric_families

CONTRIB = Path(__file__).resolve().parents[3] / "contrib"
BRUIT, PROMTOOL = sys.argv[1:]
NAME = re.compile(r"\b(?:bruit|process)_[a-z0-9_]+")


def expressions():
    """Returns all queries of the dashboard, with values in place of Grafana's variables."""
    board = json.loads((CONTRIB / "grafana/bruit.json").read_text())
    for panel in board["panels"]:
        for target in panel["targets"]:
            yield target["expr"].replace("$__rate_interval", "1m").replace("$job", "bruit").replace("$instance", ".*")


def fetch(address, accept):
    """Returns the metrics that a client with this `Accept` header gets."""
    request = urllib.request.Request(f"http://{address}/metrics", headers={"Accept": accept})
    with urllib.request.urlopen(request) as answer:
        return answer.read().decode()


def metrics():
    """Returns the metrics of an agent that has all that they describe, as OpenMetrics and in the classic format."""
    with tempfile.TemporaryDirectory() as folder:
        options = "--bind 127.0.0.1:0 --http 127.0.0.1:0 --log-format json --voters 1 --fence-ttl 5s --zone".split()
        command = [BRUIT, "agent", "--name", "a", "--control", f"{folder}/a.sock", *options, 'a "quoted" \\ zone']
        command += ["--data-dir", f"{folder}/data"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env={"XDG_CONFIG_HOME": folder}) as agent:
            try:
                address = json.loads(agent.stdout.readline())["http"]
                return fetch(address, "application/openmetrics-text"), fetch(address, "*/*")
            finally:
                agent.kill()


def main():
    text, classic = metrics()
    families = list(text_string_to_metric_families(text))
    samples = {sample.name for family in families for sample in family.samples}
    assert all(family.documentation for family in families), "every metric has a description"
    subprocess.run([PROMTOOL, "check", "metrics"], input=classic, text=True, check=True)
    in_classic = {sample.name for it in classic_parser.text_string_to_metric_families(classic) for sample in it.samples}
    assert samples == in_classic, f"only one format has {samples ^ in_classic}"

    queries = list(expressions())
    alerts = (CONTRIB / "prometheus/bruit-alerts.yml").read_text()
    used = set(NAME.findall("\n".join(queries) + re.sub(r"summary:.*|runbook:.*", "", alerts)))
    # The beginning of several counters, of which an expression adds up all.
    used.discard("bruit_loop_")
    missing = sorted(used - samples)
    assert not missing, f"these metrics do not exist: {missing}"

    rules = [{"record": f"query:{number}", "expr": query} for number, query in enumerate(queries)]
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        # JSON is also YAML.
        json.dump({"groups": [{"name": "dashboard", "rules": rules}]}, file)
        file.flush()
        subprocess.run([PROMTOOL, "check", "rules", file.name], check=True, stdout=subprocess.DEVNULL)
    print(f"{len(families)} metrics are valid, and so are {len(queries)} queries of the dashboard")


main()
