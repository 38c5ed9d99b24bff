"""The options and failures of `start` and `connect`."""

from __future__ import annotations

import logging
import os
import signal
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from helpers import LONG, Service, address, command, eventually, names

import bruit


def test_options_reach_the_agent(tmp_path: Path) -> None:
    key, config, bind = tmp_path / "the key", tmp_path / "a.toml", address()
    command("keygen", str(key))
    config.write_text('log_format = "json"\n[limits]\nstate_value = 2000\n')
    name, tags = "-a $b", {"role": "x=y", "größe": "a b"}
    options: dict[str, Any] = {"bind": bind, "advertise": bind, "key_file": key, "data_dir": tmp_path / "data"}
    with bruit.start(name, cluster="c", zone="eu", tags=tags, voters=1, config=config, **options) as node:
        info, [me] = node.request("info"), node.members()
        assert (node.name, node.addr, me.name, me.addr, me.zone, me.tags) == (name, bind, name, bind, "eu", tags)
        assert (info["cluster"], info["voters"]["declared"], info["state_value_max"]) == ("c", 1, 2000)
        assert len(info["seal"]["keys"]) == 1
        node.set("kept", "yes")
        node.wait_held(stored=True, timeout=60)
    with bruit.start(name, cluster="c", zone="eu", voters=1, **options) as node:
        assert node.get("kept") == b"yes"


def test_a_newcomer_has_the_keys(a: bruit.Node) -> None:
    for number in range(200):
        a.set(f"k{number}", "v")
    with bruit.start("b", bind=address(), seeds=a.addr) as b:
        assert len(b.view().keys) == 200


def test_a_restarted_seed_has_the_keys() -> None:
    seeds = {"a": address(), "b": address()}

    def start(name: str) -> bruit.Node:
        return bruit.start(name, bind=seeds[name], seeds=seeds.values())

    with ThreadPoolExecutor() as pool:
        a, b = pool.map(start, seeds)
    with b:
        with a:
            b.set("k", "v")
            b.wait_held(timeout=LONG)
        with start("a") as a:
            assert (names(a.view()), a.get("k")) == (["a", "b"], b"v")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"key_file": "no-such-key"}, "cannot read the key file no-such-key.*\n.*bruit keygen"),
        ({"config": "no-such.toml"}, "no-such.toml"),
        ({"voters": "many"}, "invalid value 'many'"),
    ],
)
def test_a_failed_start_has_the_agents_message(options: dict[str, Any], message: str) -> None:
    with pytest.raises(bruit.StartError, match=message):
        bruit.start("a", bind=address(), **options)


def test_a_bare_port_is_refused() -> None:
    with pytest.raises(TypeError, match="bind must be a str"):
        bruit.start("a", bind=4100)  # type: ignore[arg-type]


def test_a_taken_port_is_reported(a: bruit.Node) -> None:
    with pytest.raises(bruit.StartError, match=f"exit code 1\n.*{a.addr}"):
        bruit.start("b", bind=a.addr)


def test_a_failed_join_names_its_cause(
    a: bruit.Node, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    with tempfile.TemporaryDirectory() as folder:
        monkeypatch.setattr(tempfile, "tempdir", folder)
        with pytest.raises(bruit.StartError, match=rf"has not joined .* {a.addr}.* reports:(.|\n)*another cluster"):
            bruit.start("b", bind=address(), seeds=[a.addr], cluster="other", timeout=3)
        assert list(Path(folder).iterdir()) == []
    assert {record.levelno for record in caplog.records if "other_cluster" in record.getMessage()} == {logging.WARNING}


def test_a_long_temporary_folder_is_avoided(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (long := tmp_path / ("x" * 120)).mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(long))
    with bruit.start("a", bind=address()) as node:
        assert len(node.members()) == 1


def test_connect_needs_an_agent(tmp_path: Path) -> None:
    with pytest.raises(ConnectionError, match=r"cannot reach an agent at .*none\.sock"):
        bruit.connect(tmp_path / "none.sock")


def test_only_bound_attributes_end_with_a_client(service: Service) -> None:
    with bruit.connect(Path(service.control)) as client:
        client.set_attributes({"stays": "1"})
        client.set_attributes({"goes": "2"}, bound=True)
        assert client.members()[0].attributes == {"stays": "1", "goes": "2"}
    with bruit.connect(service.control) as other:
        eventually(lambda: other.members()[0].attributes == {"stays": "1"})


def test_calls_connect_again(service: Service) -> None:
    with bruit.connect(service.control) as node, node.subscribe("t") as rumors:
        node.set_attributes({"k": "1"}, bound=True)
        service.stop(signal.SIGTERM)
        assert (list(rumors), list(rumors)) == ([], [])
        service.start()
        node.set_attributes({"k": "2"}, bound=True)
        assert node.members()[0].attributes == {"k": "2"}


def test_nodes_share_a_default_key_and_store_nothing(a: bruit.Node, b: bruit.Node) -> None:
    assert (Path(os.environ["XDG_CONFIG_HOME"]) / "bruit" / "cluster.key").stat().st_mode & 0o777 == 0o600
    assert os.listdir(os.environ["XDG_STATE_HOME"]) == []
    with pytest.raises(bruit.StartError, match=r"cluster\.key"):
        bruit.start("stranger", bind=address(), seeds=[a.addr], unsealed=True, timeout=2)
    assert len(a.members()) == 2


def test_a_seed_elsewhere_needs_a_copy_of_the_key() -> None:
    with pytest.raises(bruit.StartError, match=r"scp 192\.0\.2\.1:\.config/bruit/cluster\.key"):
        bruit.start("a", bind=address(), seeds=["192.0.2.1"])
