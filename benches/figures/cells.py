"""Formats figures and tables."""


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


def markdown(titles: list[str], rows: list[list[str]]) -> str:
    """Returns a table."""
    lines = [f"| {' | '.join(row)} |" for row in [titles, *rows]]
    return "\n".join([lines[0], "|---" * len(titles) + "|", *lines[1:]])
