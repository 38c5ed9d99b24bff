"""Formats figures and tables, and decides whether a difference is a lead or a tie."""

from statistics import median
from typing import Callable

# A lead counts only if the larger median is more than this many times the smaller one.
LEAD = 1.1


def number(value: float) -> str:
    """Formats a number with three significant digits. Whole numbers below 1,000 have no decimals."""
    value = float(f"{value:.3g}")
    return f"{value:,.0f}" if abs(value) >= 1000 else f"{value:g}"


def scaled(value: float, units: list[str]) -> str:
    """Formats a number of the first unit in the largest one that fits. Each unit is 1,000 times the one before."""
    while float(f"{value:.3g}") >= 1000 and len(units) > 1:
        value, units = value / 1000, units[1:]
    return f"{number(value)} {units[0]}"


def duration(nanoseconds: float) -> str:
    """Formats a time."""
    return scaled(nanoseconds, ["ns", "µs", "ms", "s"])


def size(count: float) -> str:
    """Formats a number of bytes."""
    return scaled(count, ["B", "kB", "MB", "GB"])


def compared(ours: list[float], theirs: list[float], show: Callable[[float], str], less_wins: bool = True) -> list[str]:
    """Returns the medians of paired runs as two cells. Either the better one is bold, or the second says `(tie)`."""
    medians = [median(ours), median(theirs)]
    cells = [show(value) for value in medians]
    pairs = list(zip(ours, theirs))
    ours_less, theirs_less = all(a < b for a, b in pairs), all(b < a for a, b in pairs)
    if (ours_less or theirs_less) and max(medians) > LEAD * min(medians):
        winner = 0 if ours_less == less_wins else 1
        cells[winner] = f"**{cells[winner]}**"
    else:
        cells[1] += " (tie)"
    return cells


def markdown(titles: list[str], rows: list[list[str]]) -> str:
    """Returns a table."""
    lines = [f"| {' | '.join(row)} |" for row in [titles, *rows]]
    return "\n".join([lines[0], "|---" * len(titles) + "|", *lines[1:]])


def rows_of(text: str) -> dict[str, list[str]]:
    """Returns the rows of the tables in a text, each by its first cell and without it."""
    rows = [line[2:-2].split(" | ") for line in text.splitlines() if line.startswith("| ")]
    return {row[0]: row[1:] for row in rows}
