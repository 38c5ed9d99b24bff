"""Builds and runs the programs that measure."""

import json
import os
import shlex
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Optional, Union

ROOT = Path(__file__).resolve().parents[2]
# The user's settings for agents must not change what is measured.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("BRUIT_")}

Command = list[Union[str, Path]]


class Failure(Exception):
    """A reason why something cannot be measured or written, in words for the user."""


@dataclass(eq=False)
class Setup:
    """The programs by name, a folder for their files, and how long to measure."""

    programs: dict[str, Path]
    scratch: Path
    longer: int
    smoke: bool

    def runs(self, usual: int) -> int:
        """Returns how often to repeat a measurement."""
        return 1 if self.smoke else usual * self.longer

    def seconds(self, usual: float, shortest: float) -> float:
        """Returns how long to measure."""
        return shortest if self.smoke else usual * self.longer

    def run(self, program: str, *args: object, env: Optional[dict[str, str]] = None) -> str:
        """Runs one of the programs to its end, and returns its output."""
        return output([self.programs[program], *map(str, args)], env, timeout=600 * self.longer)

    def json(self, program: str, *args: object) -> Any:
        """Runs one of the programs with `--json`, and returns its document."""
        return json.loads(self.run(program, *args, "--json"))


def say(line: str) -> None:
    """Shows progress."""
    print(line, file=sys.stderr, flush=True)


def output(command: Command, env: Optional[dict[str, str]] = None, timeout: float = 60) -> str:
    """Returns the output of a command. If it fails, the failure has the end of what it printed."""
    typed = shlex.join(map(str, command))
    try:
        done = subprocess.run(
            command, cwd=ROOT, env={**ENVIRONMENT, **(env or {})}, capture_output=True, text=True, timeout=timeout
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failure(f"`{typed}`: {error}") from error
    if done.returncode != 0:
        raise Failure(f"`{typed}` exited with {done.returncode}:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def build() -> dict[str, Path]:
    """Builds the command, the lab and the benches."""
    benches = [f"--bench={path.stem}" for path in sorted(ROOT.glob("benches/*.rs")) if path.stem != "instructions"]
    # The packages and features are those of `cargo_with ci` in .ci/lib.sh, so that both share the library.
    packages = ["-p", "bruit", "-p", "bruit-cli", "-p", "bruit-benches", "--features", "bruit-benches/instructions"]
    return cargo_build([*packages, "-p", "bruit-lab", "--bin=bruit", "--bin=bruit-lab", *benches])


def cargo_build(selection: list[str]) -> dict[str, Path]:
    """Builds with the profile `ci`, and returns the paths of the programs by name."""
    cargo = os.environ.get("CARGO", "cargo")
    command = [cargo, "build", "--locked", "--profile=ci", "--message-format=json-render-diagnostics", *selection]
    try:
        done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise Failure(f"the build has failed: {error}") from error
    messages = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
    return {message["target"]["name"]: Path(message["executable"]) for message in messages if message.get("executable")}
