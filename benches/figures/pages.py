"""Reads and replaces the blocks of the documents that lie between `<!-- measured: NAME -->` and `<!-- end -->`."""

import re
import shutil
import tempfile
from dataclasses import dataclass
from pathlib import Path

from .programs import Failure

FILES = ["docs/benchmarks.md", "docs/tuning.md"]


@dataclass
class Pages:
    """The documents below a folder."""

    root: Path

    @staticmethod
    def copies(root: Path) -> "Pages":
        """Copies the documents into a new temporary folder, which stays for the user to read."""
        copy = Path(tempfile.mkdtemp(prefix="bruit-pages-"))
        (copy / "docs").mkdir()
        for name in FILES:
            shutil.copy(root / name, copy / name)
        return Pages(copy)

    def read(self, name: str) -> str:
        """Returns the text of a block."""
        return self._find(name)[1][1].strip()

    def write(self, name: str, text: str) -> None:
        """Replaces the text of a block."""
        path, found = self._find(name)
        inner = f"\n{text}\n\n" if text else ""
        path.write_text(found.string[: found.start(1)] + inner + found.string[found.end(1) :], encoding="utf-8")

    def _find(self, name: str) -> tuple[Path, re.Match[str]]:
        marker = f"<!-- measured: {name} -->"
        for path in (self.root / file for file in FILES):
            text = path.read_text(encoding="utf-8")
            if found := re.search(rf"^{marker}\n((?:(?!<!--).)*)<!-- end -->$", text, re.DOTALL | re.MULTILINE):
                return path, found
        raise Failure(f"none of {', '.join(FILES)} has the lines `{marker}` and `<!-- end -->`")
