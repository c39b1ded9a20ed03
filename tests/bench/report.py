"""Results as a table, for people or in Markdown, and as a plot."""
import statistics
import subprocess

from rows import title


def median(results, what):
    values = [r[what] for r in results if what in r]
    return statistics.median(values) if values else None


def ms(us):
    return "-" if us is None else f"{us / 1000:.2f}"


def line(name, system, results):
    """One cell row: its texts."""
    rate, loop = median(results, "rate"), median(results, "loop_us")
    wrong = [f"{what}: {sum(r.get(what, 0) for r in results):.0f}" for what in ("errors", "refused", "elections")
             if sum(r.get(what, 0) for r in results) > 0]
    return [title(name), system, "-" if rate is None else f"{rate:,.0f}", ms(median(results, "p50_us")),
            ms(median(results, "p99_us")), ms(median(results, "p999_us")),
            "-" if "cpu_ms" not in results[0] else f"{median(results, 'cpu_ms'):.3f}",
            "-" if loop is None else f"{loop:.1f}", ", ".join(wrong)]


def ratio(results, first, second, what):
    a, b = median(results[first], what), median(results[second], what)
    return f"{a / b:.2f}" if a is not None and b else "-"


def ratio_line(name, results, first, second):
    return [title(name), f"{first} / {second}", *(ratio(results, first, second, what)
                                                 for what in ("rate", "p50_us", "p99_us", "p999_us", "cpu_ms")), "", ""]


HEAD = ["", "system", "per s", "p50 ms", "p99 ms", "p99.9 ms", "CPU s/1000", "loop µs", "wrong"]


def table(all_results, markdown=False):
    """`all_results`: by row, then by system, a list of runs."""
    lines = []
    for name, by_system in all_results.items():
        systems = list(by_system)
        lines += [line(name, system, by_system[system]) for system in systems]
        lines += [ratio_line(name, by_system, systems[0], other) for other in systems[1:]]
    return render([HEAD] + lines, markdown)


def render(lines, markdown):
    shown, before = [], None
    for cells in lines:
        shown.append([cells[0] if cells[0] != before else ""] + cells[1:])
        before = cells[0]
    widths = [max(len(cells[i]) for cells in shown) for i in range(len(shown[0]))]
    out = []
    for n, cells in enumerate(shown):
        padded = [cell.ljust(w) if i < 2 else cell.rjust(w) for i, (cell, w) in enumerate(zip(cells, widths))]
        out.append(f"| {' | '.join(padded)} |" if markdown else "  ".join(padded).rstrip())
        if n == 0 and markdown:
            out.append("|" + "|".join("---" if i < 2 else "--:" for i in range(len(cells))) + "|")
    return "\n".join(out)


def plot(path, heading, x_label, y_label, series, *settings):
    """Writes a PNG file.  Each of the `series` is a name, a style of gnuplot's, and a list of points."""
    script = ["set terminal pngcairo size 800,450 font 'sans,11'", f"set output '{path}'", f"set title '{heading}'",
              f"set xlabel '{x_label}'", f"set ylabel '{y_label}'", "set grid ytics", *settings,
              "plot " + ", ".join(f"'-' with {style} title '{name.replace('holdfast', 'Holdfast')}'" for name, style, _ in series)]
    for _, _, points in series:
        script += [*(f"{x} {y}" for x, y in points), "e"]
    subprocess.run(["gnuplot"], input="\n".join(script), text=True, check=True)
