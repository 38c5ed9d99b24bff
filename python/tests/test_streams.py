"""Messages, questions and events, with threads and with asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest
from helpers import LONG, address, fate

import bruit
from bruit import _convert


def test_rumors_arrive_until_the_node_closes(a: bruit.Node, b: bruit.Node) -> None:
    with a.events() as events, b.subscribe("t", order="origin") as rumors:
        a.publish("t", "text")
        a.publish("t", b"\xff", class_="normal")
        assert [next(rumors), next(rumors)] == [bruit.Rumor("a", "t", b"text"), bruit.Rumor("a", "t", b"\xff")]
        b.close()
        assert (list(rumors), fate(events, "b")) == ([], "left")


def test_a_rumor_is_urgent_by_default(a: bruit.Node) -> None:
    with socket.socket(socket.AF_UNIX) as raw:
        raw.settimeout(LONG)
        raw.connect(str(a.control))
        raw.sendall(b'{"cmd":"subscribe","topic":"t","local":true}\n')
        with raw.makefile() as lines:
            assert json.loads(next(lines))["event"] == "subscribed"
            a.publish("t", "text")
            assert json.loads(next(lines))["class"] == "urgent"


def test_every_rumor_arrives_or_is_reported(a: bruit.Node, tmp_path: Path) -> None:
    (config := tmp_path / "b.toml").write_text("subscriber_buffer = 65536")
    with bruit.start("b", bind=address(), seeds=[a.addr], config=config) as b:
        losses: list[bruit.Lost] = []
        raising, calling = b.subscribe("t"), b.subscribe("t", on_loss=losses.append)
        last = b.subscribe("last", order="origin")
        for _ in range(1500):
            a.publish("t", "x" * 1000)
        a.publish("last", "")
        last.receive(LONG)

        arrived = lost = 0
        while arrived + lost < 1500:
            try:
                raising.receive(LONG)
                arrived += 1
            except bruit.Lost as loss:
                lost += loss.count
        assert (arrived + lost, lost > 0) == (1500, True)

        arrived = 0
        for _ in range(3000):
            if arrived + sum(loss.count for loss in losses) >= 1500:
                break
            with contextlib.suppress(TimeoutError):
                calling.receive(0.05)
                arrived += 1
        assert (arrived + sum(loss.count for loss in losses), arrived < 1500) == (1500, True)


def test_a_gap_in_the_network_is_a_loss() -> None:
    [loss] = _convert.rumors({"event": "rumors_lost", "origin": "a", "from": 4, "to": 6})
    assert isinstance(loss, bruit.Lost)
    assert (loss.origin, loss.count) == ("a", 3)


def test_questions_are_answered_or_missing(a: bruit.Node, b: bruit.Node) -> None:
    payload = bytes(range(256)) * 256
    with b.answer("reverse") as questions:
        answers = a.ask("reverse", payload, timeout=LONG)
        question = questions.receive(LONG)
        with pytest.raises(ValueError, match="at most 65536"):
            question.reply(payload + b"!")
        question.reply(question.payload[::-1])
        assert question.asker == "a"
        assert set(answers) == {bruit.Answer("a", None, "no_handler"), bruit.Answer("b", payload[::-1], None)}
        answers = a.ask("reverse", tags={"role": "web"}, timeout=LONG)
        questions.receive(LONG).decline()
        assert list(answers) == [bruit.Answer("b", None, "silent")]
    answers = a.ask("reverse", to="nobody")
    with pytest.raises(bruit.Refused, match="nobody"):
        next(answers)
    assert list(answers) == []


@pytest.mark.parametrize(("now", "left"), [(10.5, 5), (12.5, 3), (99, 0), (0, 5)])
def test_a_question_ages_in_its_stream(now: float, left: float, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "time", lambda: now)
    assert _convert._seconds_left({"time": "1970-01-01T00:00:10.500Z", "left_ms": 5000}) == left


def test_a_direct_message_needs_no_reply(a: bruit.Node) -> None:
    with a.answer("t", at_once=1) as questions:
        for payload in ["1", "2", "3"]:
            assert a.request("ask", topic="t", payload=payload, message=True)["event"] == "answer"
            assert questions.receive(LONG / 2).payload == payload.encode()


def test_threads_share_a_stream(a: bruit.Node) -> None:
    together = threading.Barrier(4, timeout=LONG)

    def serve(questions: bruit.Stream[bruit.Question]) -> int:
        count = 0
        for question in questions:
            together.wait()
            question.reply(question.payload * 20_000)
            count += 1
        return count

    with ThreadPoolExecutor(4) as pool:
        with a.answer("t") as questions:
            served = [pool.submit(serve, questions) for _ in range(4)]
            asked = [a.ask("t", str(number), timeout=LONG) for number in range(8)]
            assert [next(answers).payload for answers in asked] == [b"%d" % number * 20_000 for number in range(8)]
        # The end of the block has woken all four.
        assert [count.result(LONG) for count in served] == [2, 2, 2, 2]


def test_a_stream_goes_on_after_a_timeout(a: bruit.Node) -> None:
    socket.setdefaulttimeout(0.001)
    try:
        changes = a.watch()
    finally:
        socket.setdefaulttimeout(None)
    with pytest.raises(TimeoutError):
        changes.receive(0.01)
    (writer := threading.Timer(0.1, a.set, ["k", "v"])).start()
    assert next(changes).key == "k"
    # The change can arrive before the writer has read its reply.
    writer.join(LONG)


def test_a_closed_or_dropped_stream_frees_its_room_at_once(a: bruit.Node) -> None:
    # These leave room for one more stream, and for one more prefix.
    others = [*(a.watch(f"{number}/") for number in range(15)), *(a.events() for _ in range(48))]
    for number in range(20):
        a.watch(f"job/{number}").close()
        a.subscribe(f"reply/{number}").close()
        a.answer(f"work/{number}")
        a.events()
        a.wait_until(bool)
    with a.events(), pytest.raises(bruit.Refused, match=f"{len(others) + 1} clients"):
        a.events()


def test_a_subscriber_can_hear_its_own_agent(a: bruit.Node, b: bruit.Node) -> None:
    with a.subscribe("t", local=True) as everything, a.subscribe("t") as remote, bruit.connect(a.control) as worker:
        worker.publish("other", "no")
        worker.publish("t", "near")
        b.publish("t", "far")
        near, far = bruit.Rumor("a", "t", b"near"), bruit.Rumor("b", "t", b"far")
        assert [next(everything), next(everything), next(remote)] == [near, far, far]


def test_a_task_with_a_timeout_can_be_cancelled(a: bruit.Node) -> None:
    async def read(stream: bruit.Stream[bruit.Rumor], payloads: list[bytes]) -> None:
        while True:
            payloads.append((await stream.receive_async(LONG)).payload)

    async def main(stream: bruit.Stream[bruit.Rumor]) -> list[bytes]:
        payloads: list[bytes] = []
        with pytest.raises(TimeoutError, match="nothing has arrived"):
            await stream.receive_async(0.01)
        for number in range(200):
            a.publish("t", str(number))
        # The task is cancelled at each of its steps in turn, while items wait.
        for steps in range(12):
            task = asyncio.ensure_future(read(stream, payloads))
            for _ in range(steps):
                await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task], timeout=LONG)
            assert task.cancelled()
        return payloads + [(await stream.receive_async(LONG)).payload for _ in range(200 - len(payloads))]

    with a.subscribe("t", local=True) as stream:
        assert asyncio.run(main(stream)) == [b"%d" % number for number in range(200)]


def test_other_tasks_run_while_a_node_closes(a: bruit.Node, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> bruit.Node:
        async with await asyncio.to_thread(bruit.start, "b", bind=address(), seeds=[a.addr]) as node:
            other = asyncio.ensure_future(asyncio.sleep(0))
        assert other.done()
        return node

    monkeypatch.setenv("BRUIT_LEAVE_DELAY", "200ms")
    with a.events() as events:
        assert (Path(asyncio.run(main()).control).exists(), fate(events, "b")) == (False, "left")


def test_tasks_ask_and_answer_in_one_loop(a: bruit.Node, b: bruit.Node) -> None:
    async def serve(questions: bruit.Stream[bruit.Question]) -> None:
        async for question in questions:
            question.reply(question.payload.upper())

    async def ask(text: str) -> list[bytes | None]:
        return [answer.payload async for answer in a.ask("t", text, to="b", timeout=LONG)]

    async def main() -> None:
        async with b.answer("t") as questions:
            servers = asyncio.gather(serve(questions), serve(questions))
            assert await asyncio.gather(*map(ask, "xyz")) == [[b"X"], [b"Y"], [b"Z"]]
        await asyncio.wait_for(servers, LONG)

    asyncio.run(main())


def test_cancellation_loses_no_item(a: bruit.Node, b: bruit.Node) -> None:
    async def main(rumors: bruit.Stream[bruit.Rumor]) -> tuple[list[bytes], int]:
        payloads, cancelled = [], 0
        for number in range(200):
            task = asyncio.ensure_future(rumors.__anext__())
            a.publish("t", str(number), class_="urgent")
            # The task is cancelled at each of its steps in turn.
            for _ in range(number % 6):
                await asyncio.sleep(0)
            task.cancel()
            try:
                payloads.append((await task).payload)
            except asyncio.CancelledError:
                cancelled += 1
        while len(payloads) < 200:
            payloads.append((await asyncio.wait_for(rumors.__anext__(), LONG)).payload)
        return payloads, cancelled

    with b.subscribe("t", order="origin") as rumors:
        payloads, cancelled = asyncio.run(main(rumors))
    assert payloads == [b"%d" % number for number in range(200)]
    assert cancelled >= 60


def test_a_slow_reader_skips_the_views_in_its_socket(a: bruit.Node) -> None:
    with a.views() as slow:
        for value in (b"1", b"2", b"3", b"4", b"5"):
            a.set("k", value)
            time.sleep(0.05)  # The agent sends at most 50 views a second.
        a.request("leave")
        assert len(list(slow)) <= 2


def test_timeouts_hold_while_the_agent_hangs(a: bruit.Node) -> None:
    pid = a.request("info")["pid"]
    os.kill(pid, signal.SIGSTOP)
    os.waitpid(pid, os.WUNTRACED)
    with ThreadPoolExecutor(5) as pool:
        try:
            calls: list[Future[object]] = [
                pool.submit(a.wait_held, timeout=0.1),
                pool.submit(a.wait_until, bool, 0.1),
                pool.submit(lambda: list(a.ask("t", timeout=0.1))),
                pool.submit(lambda: asyncio.run(a.ask("t", timeout=0.1).__anext__())),
                # As JSON, this payload is larger than the socket's buffer.
                pool.submit(lambda: list(a.ask("t", "\0" * 65_536, timeout=0.1))),
            ]
            assert [type(call.exception(40)) for call in calls] == [TimeoutError] * 5
        finally:
            os.kill(pid, signal.SIGCONT)


def test_on_loss_runs_or_is_refused(a: bruit.Node, b: bruit.Node, monkeypatch: pytest.MonkeyPatch) -> None:
    counts = []

    async def handle(lost: bruit.Lost) -> None:
        counts.append(lost.count)

    async def main() -> None:
        dropping = b.subscribe("t", on_loss=lambda lost: handle(lost))
        starting = b.subscribe("t", on_loss=lambda lost: asyncio.create_task(handle(lost)))
        a.publish("t", "x")
        with pytest.raises(TypeError, match="plain function") as refused:
            await dropping.__anext__()
        assert isinstance(refused.value.__cause__, bruit.Lost)
        assert await dropping.__anext__() == await starting.__anext__()
        await asyncio.sleep(0)

    with pytest.raises(TypeError, match="plain function"):
        b.events(on_loss=handle)
    rumors = _convert.rumors
    monkeypatch.setattr(_convert, "rumors", lambda line: [bruit.Lost(3, None), *rumors(line)])
    asyncio.run(main())
    assert counts == [3]
