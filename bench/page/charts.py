"""The charts, as SVG. They have their own background, since a site's theme may differ from the browser's."""

import math
from html import escape

from results import Middle, cell, number

#: Ottla's and Apache Kafka's figure, by label.
Pairs = dict[str, tuple[float, float]]
WIDTH, LEFT, PLOT, TOP, ROW = 740, 250, 420, 52, 22
STYLE = (
    "text{font:13px sans-serif;fill:#1f2328}.title{font-weight:bold}.back{fill:#fff}.grid{fill:#8886}"
    ".ottla{fill:#2f81f7}.kafka{fill:#c9760f}"
    "@media(prefers-color-scheme:dark){text{fill:#e6edf3}.back{fill:#0d1117}}"
)


def text(x: float, row: float, words: str, anchor: str = "start") -> str:
    return f'<text x="{x:.0f}" y="{TOP + row * ROW + 4:.0f}" text-anchor="{anchor}">{escape(words)}</text>'


def box(kind: str, x: float, row: float, width: float, height: float) -> str:
    """Vertically centred on the row."""
    y = TOP + row * ROW - height / 2
    return f'<rect class="{kind}" x="{x:.0f}" y="{y:.0f}" width="{width:.0f}" height="{height:.0f}"/>'


def chart(title: str, rows: float, ticks: dict[float, str], shapes: list[str]) -> str:
    height = round(TOP + (rows + 1) * ROW)
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}">',
        f"<title>{title}</title><style>{STYLE}</style>",
        f'<rect class="back" width="100%" height="100%" rx="6"/><text class="title" x="12" y="24">{title}</text>',
        *(box("grid", x, (rows - 1) / 2, 1, rows * ROW) + text(x, rows, label, "middle") for x, label in ticks.items()),
        *shapes, "</svg>\n"])


def marked(label: str, value: float) -> str:
    return f"{label} ‡" if isinstance(value, Middle) and not value.is_warm else label


def summary(pairs: Pairs) -> str:
    """Each pair has its own scale, since the units differ."""
    left, longest, step = LEFT + 110, 230, 2.2
    shapes = []
    for index, (label, (ours, theirs)) in enumerate(pairs.items()):
        top = index * step
        shapes.append(text(12, top + 0.4, label))
        for row, kind, name, value in ((top, "ottla", "Ottla", ours), (top + 0.8, "kafka", "Kafka", theirs)):
            width = max(1, longest * value / max(ours, theirs))
            shapes.append(text(left - 8, row, name, "end") + box(kind, left, row, width, 14)
                          + text(left + width + 6, row, cell(value)))
    return chart("Default settings: Ottla flushes, Apache Kafka does not (lower is better; ranges in parentheses)",
                 max(len(pairs) * step - 1.4, 0), {}, shapes)


def shares(pairs: Pairs) -> str:
    ratios = {marked(label, theirs): ours / theirs for label, (ours, theirs) in pairs.items()}
    unit = PLOT / max([1, *ratios.values()])
    bars = [text(LEFT - 8, row, label, "end") + box("ottla", LEFT, row, share * unit, 14)
            + text(LEFT + share * unit + 6, row, f"{share:.0%}") for row, (label, share) in enumerate(ratios.items())]
    return chart("Ottla's broker CPU as a share of Apache Kafka's (lower is better)", len(bars),
                 {LEFT: "0", LEFT + unit: "Apache Kafka"}, bars)


def latencies(pairs: Pairs) -> str:
    def runs(value: float) -> list[float]:
        return [*value.runs] if isinstance(value, Middle) else [value]

    powers = [math.log10(run) for pair in pairs.values() for value in pair for run in runs(value)] or [0.5]
    low, high = math.floor(min(powers)), math.floor(max(powers)) + 1

    def x(ms: float) -> float:
        return LEFT + PLOT * (math.log10(ms) - low) / (high - low)

    shapes = []
    for index, (label, (ours, theirs)) in enumerate(pairs.items()):
        top = index * 2.5
        shapes.append(text(12, top + 0.5, label))
        for row, kind, name, value in ((top, "ottla", "Ottla", ours), (top + 1, "kafka", "Apache Kafka", theirs)):
            start, end = x(min(runs(value))), x(max(runs(value)))
            shapes.append(text(64, row, marked(name, value)) + text(LEFT - 10, row, f"{number(value, 2)} ms", "end")
                          + box(kind, start, row, end - start, 2) + box(kind, x(value) - 5, row, 10, 10))
    return chart("End-to-end latency beside 40 MB/s: median and range of five samples (log scale)",
                 max(len(pairs) * 2.5 - 0.5, 0), {x(10**it): f"{10**it:g} ms" for it in range(low, high + 1)}, shapes)
