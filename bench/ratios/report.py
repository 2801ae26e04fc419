"""Renders comparisons as a Markdown table and as an SVG bar chart."""

import html
import statistics

from harness import Comparison, Samples

TABLE_HEAD = "| Ratio | Goal | Median (range) | Baseline | Measured values |\n|---|---:|---:|---:|---|"
WIDTH_PX, MARGIN_PX, ROW_PX, BAR_PX_MAX = 640, 20, 52, 540


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def with_range(samples: Samples) -> str:
    return f"{number(statistics.median(samples))} ({number(min(samples))} to {number(max(samples))})" if samples else ""


def table_row(row: Comparison) -> str:
    if not row.reference:
        return f"| {row.name} | | | | {with_range(row.measured)} {row.unit} |"
    baseline = number(statistics.median(row.baseline)) if row.baseline else ""
    values = f"{number(statistics.median(row.measured))} and {number(statistics.median(row.reference))} {row.unit}"
    return f"| {row.name} | {row.goal} | {with_range(row.ratios)} | {baseline} | {values} |"


def chart(rows: list[Comparison]) -> str:
    """Draws a bar for each row's ratio, above a thin bar of length 1 for the other system."""
    scale, height = BAR_PX_MAX / max(1, *(row.ratio for row in rows)), ROW_PX * (len(rows) + 1) + MARGIN_PX // 2
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH_PX}" height="{height}" font-family="sans-serif" font-size="14">',
        '<rect width="100%" height="100%" rx="8" fill="#fff"/>',
        f'<text x="{MARGIN_PX}" y="30" font-weight="bold">Speed relative to the other system (grey), with 16 clients unless noted</text>',
    ]
    for index, row in enumerate(rows, start=1):
        top, length = ROW_PX * index, row.ratio * scale
        lines += [
            f'<text x="{MARGIN_PX}" y="{top + 10}">{html.escape(row.headline)}</text>',
            f'<rect x="{MARGIN_PX}" y="{top + 17}" width="{length:.0f}" height="16" fill="#2f62d9"/>',
            f'<rect x="{MARGIN_PX}" y="{top + 35}" width="{scale:.0f}" height="5" fill="#8c959f"/>',
            f'<text x="{MARGIN_PX + length + 6:.0f}" y="{top + 30}" font-weight="bold">{row.ratio:.1f}&#215;</text>',
        ]
    return "\n".join([*lines, "</svg>\n"])
