"""Results as a table, for people or in Markdown, and as a plot."""

import statistics
import subprocess


def median(results, what):
    values = [r[what] for r in results if what in r]
    return statistics.median(values) if values else None


def render(lines, markdown, labels=2):
    """The first `labels` columns are aligned left."""
    shown, before = [], None
    for cells in lines:
        shown.append([cells[0] if cells[0] != before else ""] + cells[1:])
        before = cells[0]
    widths = [max(len(cells[i]) for cells in shown) for i in range(len(shown[0]))]
    out = []
    for n, cells in enumerate(shown):
        padded = [cell.ljust(w) if i < labels else cell.rjust(w) for i, (cell, w) in enumerate(zip(cells, widths))]
        out.append(f"| {' | '.join(padded)} |" if markdown else "  ".join(padded).rstrip())
        if n == 0 and markdown:
            out.append("|" + "|".join("---" if i < labels else "--:" for i in range(len(cells))) + "|")
    return "\n".join(out)


def plot(path, heading, x_label, y_label, series, *settings):
    """Writes a PNG file.  Each of the `series` is a name, a style of gnuplot's, and a list of points."""
    script = [
        "set terminal pngcairo size 800,450 font 'sans,11'",
        f"set output '{path}'",
        f"set title '{heading}'",
        f"set xlabel '{x_label}'",
        f"set ylabel '{y_label}'",
        "set grid ytics",
        *settings,
        "plot "
        + ", ".join(f"'-' with {style} title '{name.replace('holdfast', 'Holdfast')}'" for name, style, _ in series),
    ]
    for _, _, points in series:
        script += [*(f"{x} {y}" for x, y in points), "e"]
    subprocess.run(["gnuplot"], input="\n".join(script), text=True, check=True)
