"""Describes the machine. Tables belong together only if they were measured under the same description."""

import os
import platform
import re
from pathlib import Path

from .cells import markdown
from .programs import output


def describe() -> str:
    """Returns a table of the processor, the memory and the software."""
    cpu = Path("/proc/cpuinfo").read_text()

    def field(name: str) -> str:
        found = re.search(rf"^{name}\s*: (.*)$", cpu, re.MULTILINE)
        return found[1].strip() if found else "unknown"

    cores = f"{len(os.sched_getaffinity(0))}{', virtual' if 'hypervisor' in field('flags').split() else ''}"
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    row = [
        f"{field('model name')}, family {field('cpu family')}, model {field('model')}",
        cores,
        f"{memory / 2**30:.0f} GiB",
        f"Linux {'.'.join(platform.release().split('.')[:2])}, {platform.machine()}",
        " ".join(output(["rustc", "--version"]).split()[:2]),
    ]
    return markdown(["processor", "cores", "memory", "system", "compiler"], [row])
