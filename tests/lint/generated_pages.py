#!/usr/bin/env python3
"""The manual pages have the current text of each flag, metric, alert and situation.  --fix rewrites them.

The pages are committed whole, so that `man` reads them in a checkout, and no build has to run a program for them.
Only the regions between the comments "BEGIN name" and "END name" are generated.  In the list of flags, the text after
a heading and after an entry's first paragraph is written by hand, and is kept.  The page of the situations ends
with its generated table."""

import dataclasses
import re
import sys
from collections.abc import Iterable, Iterator

import sources

SERVER_PAGE, METRICS_PAGE = "man/holdfast-server.8", "man/holdfast-metrics.7"
OPTIONS = "src/server/options/options_table.c"
METRIC_TABLES, OTHER_METRICS = "src/api/monitoring/metrics.c", "src/api/monitoring/prometheus.c"
ALERT_RULES = "deploy/monitoring/holdfast-alerts.yml"
SITUATION_TABLE, SITUATION_PAGE = "src/node/situation_table.c", "docs/reference/situations.md"


class Mistake(Exception):
    """A source or a page that this script cannot read.  The text says what to change."""


def read(top: str, path: str) -> str:
    return "\n".join(sources.lines_of(top, path))


# ---- Reading C

STRING = r'"(?:\\.|[^"\\\n])*"'


def strings_in(code: str) -> list[str]:
    """The values of the string literals.  Adjacent literals are one string, as in C."""
    return [
        re.sub(r"\\(.)", r"\1", "".join(part[1:-1] for part in re.findall(STRING, literals)))
        for literals in re.findall(rf"(?:{STRING}\s*)+", code)
    ]


def constants_of(top: str) -> dict[str, str]:
    """The definitions of macros and of enum constants."""
    text = "\n".join(read(top, path) for path in [*sources.files(top, ["src"], (".h",)), OPTIONS])
    return dict(re.findall(r"(?m)^(?:#define|   ) ([A-Z]\w*) (?:= )?(.*?),? *$", sources.without_comments(text)))


def evaluate(expression: str, constants: dict[str, str]) -> int:
    """The value of an expression of numbers, constants, `*` and `<<`."""
    plain = re.sub(r"\b[A-Z]\w*", lambda name: str(evaluate(constants.get(name[0], "?"), constants)), expression)
    plain = re.sub(r"(?<=\d)[UuL]+", "", plain)
    if not re.fullmatch(r"[\d *<()]+", plain):
        raise Mistake(f"{OPTIONS}: write each limit with numbers, constants of headers, * and <<")
    return eval(plain)


# ---- Writing mdoc

LIST_BEGIN, LIST_END = ".Bl -tag -width Ds\n", ".El\n"
MARKUP = re.compile(
    r"""(?P<open>\(?)
    (?: `(?P<Ql>[^`]+)` | (?<![\w-])-(?P<Fl>-[a-z][a-z-]*) | (?P<Xr>holdfast[\w.-]*\(\d\)) | (?P<Pa>docs/\S+\.md) )
    (?P<close>[.,:;)]*)""",
    re.X,
)


def mdoc(text: str) -> str:
    """Gives each sentence a line, and marks up `literals`, --flags, manual pages and pages of docs/."""

    def macro(match: re.Match[str]) -> str:
        name = next(name for name in ("Ql", "Fl", "Xr", "Pa") if match[name])
        argument = match[name].replace("(", " ").rstrip(")") if name == "Xr" else match[name]
        return "\n" + " ".join([f".{name}", *match["open"], argument, *match["close"]]) + "\n"

    lines = MARKUP.sub(macro, re.sub(r"(?<=\.) (?=[A-Z\d])", "\n", text.replace("\\", r"\e"))).split("\n")
    return "".join(line.strip() + "\n" for line in lines if line.strip())


def tagged_list(entries: Iterable[str]) -> str:
    return LIST_BEGIN + "".join(entries) + LIST_END


def capitalized(text: str) -> str:
    return text[0].upper() + text[1:]


# ---- Flags

UNITS = {
    "flag_count": {"": 1},
    "flag_size": {"TiB": 1 << 40, "GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10},
    "flag_duration": {"d": 86_400_000, "h": 3_600_000, "m": 60_000, "s": 1000, "ms": 1},
}
UNITS["read_range"] = UNITS["flag_duration"]


@dataclasses.dataclass
class Flag:
    name: str
    argument: str | None
    help: str
    parser: str
    fields: dict[str, str]  # the row's named members, without their quotes


def read_flags(top: str) -> list[Flag]:
    table = read(top, OPTIONS).partition("options_table[] = {")[2].partition("\n};")[0]
    flags = []
    for row in re.findall(rf'(?m)^    {{ (?=")((?:{STRING}|[^"}}])*)}}', table):
        head, _, tail = row.partition("AT(")
        name, *argument, help_ = strings_in(head)
        fields = {key: value.strip('" ') for key, value in re.findall(rf"\.(\w+) = ({STRING}|[^,]*)", tail)}
        flags.append(Flag(name, "".join(argument) or None, help_, re.findall(r"\w+", head)[-1], fields))
    if len(flags) != len(re.findall(r"\bAT\(", table)):
        raise Mistake(f'{OPTIONS}: write each row as {{ "name", "ARGUMENT", "help", parser, AT(member), ... }}')
    return flags


def with_unit(number: int, parser: str) -> str:
    return next(f"{number // size}{unit}" for unit, size in UNITS[parser].items() if number % size == 0)


def flag_entry(flag: Flag, constants: dict[str, str]) -> str:
    text = capitalized(flag.help) + "."
    if flag.argument and flag.fields.get("fallback"):
        text += f" Default: {flag.fields['fallback']}."
    limits = [
        with_unit(evaluate(flag.fields[end], constants), flag.parser) for end in ("min", "max") if end in flag.fields
    ]
    if limits:
        text += f" {'Range' if 'min' in flag.fields else 'Maximum'}: {' to '.join(limits)}."
    argument = f" Ns = Ns Ar {flag.argument.lower()}" if flag.argument else ""
    return f".It Fl -{flag.name}{argument}\n{mdoc(text)}"


def notes_in(region: str) -> dict[str, str]:
    """The text that was written by hand, by heading and by flag."""
    notes = {}
    for section in re.split(r"(?m)^\.Ss ", region)[1:]:
        head, *entries = re.split(r"(?m)^\.It Fl -", section.removesuffix(LIST_END))
        heading, _, introduction = head.removesuffix(LIST_BEGIN).partition("\n")
        notes[heading] = introduction
        for entry in entries:
            notes[entry.split()[0]] = "".join(entry.partition(".Pp\n")[1:])
    return notes


def flag_list(flags: list[Flag], constants: dict[str, str], old: str) -> str:
    notes = notes_in(old)
    sections: dict[str, list[str]] = {}
    for flag in flags:
        if "heading" in flag.fields:
            entries = sections[capitalized(flag.fields["heading"])] = []
        entries.append(flag_entry(flag, constants) + notes.pop(flag.name, ""))
    text = "".join(f".Ss {title}\n{notes.pop(title, '')}{tagged_list(entries)}" for title, entries in sections.items())
    if orphans := [name for name, note in notes.items() if note]:
        raise Mistake(f"{SERVER_PAGE}: rename or delete what {OPTIONS} no longer has: {', '.join(orphans)}")
    return text


def reloaded_list(flags: list[Flag]) -> str:
    names = sorted(flag.name for flag in flags if "OPTION_LIVE" in flag.fields.get("groups", ""))
    return "".join(f"{name},\n" for name in names[:-1]) + f"and {names[-1]}.\n"


# ---- Metrics and alerts

# The functions of prometheus.c that take a name and a help text.  `begin` also takes the type.
WRITERS = {
    "begin": None,
    "put_gauge": "gauge",
    "put_by_member": "gauge",
    "put_by_identity": "counter",
    "put_tokens": "gauge",
}


def read_metrics(top: str) -> dict[str, tuple[str, str]]:
    """{name: (type, help)}"""
    metrics = {}
    for row in re.split(r"(?m)^    (?=(?:ETCD_)?ROW\()", read(top, METRIC_TABLES))[1:]:
        head, kind, tail = re.split(r"\b(COUNTER|GAUGE|HISTOGRAM),", row.partition("\n};")[0], maxsplit=1)
        if head.rstrip(", \n").endswith('"'):  # otherwise only /stats has the value
            prefix = "etcd_" if head.startswith("ETCD") else "holdfast_"
            metrics[prefix + strings_in(head)[-1]] = kind.lower(), strings_in(tail)[0]
    code = read(top, OTHER_METRICS)
    for writer, arguments in re.findall(rf'\b({"|".join(WRITERS)})\(out,((?:{STRING}|[^";])*);', code):
        if len(strings := strings_in(arguments)) >= 2 and re.fullmatch(r"\w+_\w+", strings[0]):
            metrics[strings[0]] = WRITERS[writer] or strings[1], strings[-1]
    if unknown := set(re.findall(r'"(?:# HELP )?((?:holdfast|etcd|grpc|process)_\w+)\b(?!=)', code)) - set(metrics):
        raise Mistake(f"{OTHER_METRICS}: pass {min(unknown)} and its help as literals to one of {', '.join(WRITERS)}")
    return metrics


def metric_entry(name: str, kind: str, help_: str) -> str:
    """Gives the type only where the name does not tell it."""
    is_implied = kind == ("counter" if name.endswith("_total") else "gauge")
    return f".It Va {name}{'' if is_implied else f' Pq {kind}'}\n{mdoc(help_)}"


def metric_list(metrics: dict[str, tuple[str, str]], of_etcd: bool) -> str:
    return tagged_list(
        metric_entry(name, kind, help_)
        for name, (kind, help_) in sorted(metrics.items())
        if name.startswith(("etcd_", "grpc_")) == of_etcd
    )


def alert_entries(top: str) -> Iterator[str]:
    """An alert's description is the comment above its rule."""
    for comment, name, rule in re.findall(r"((?: +#.*\n)*) +- alert: (\w+)\n((?: {8}.*\n)*)", read(top, ALERT_RULES)):
        severity, delay = re.search(r"severity: (\w+)", rule), re.search(r"(?m)^ +for: (\w+)", rule)
        if not comment or not severity:
            raise Mistake(f"{ALERT_RULES}: {name} needs a severity, and a comment above it that says what to do")
        description = " ".join(line.strip("# ") for line in comment.splitlines())
        yield f".It {name} ({severity[1]}{f', after {delay[1]}' if delay else ''})\n{mdoc(description)}"


# ---- Situations


def situation_rows(top: str) -> Iterator[str]:
    """Only the situations of a running node have names.  The messages for the others bring their own advice."""
    table = read(top, SITUATION_TABLE).replace("\\\n", "")
    for macro, text in re.findall(r"(?m)^#define (\w+) (.*)", table):
        table = re.sub(rf"\b{macro}\b", lambda _, text=text: text, table)
    for name, row in re.findall(r'(?ms)^    \[SITUATION_\w+\] = \{\s*"(\w+)"(.*?)\},$', table):
        fields = {key: strings_in(text)[0] for key, text in re.findall(rf"\.(\w+) = ((?:{STRING}\s*)+)", row)}
        alarm = f"`{fields['alarm']}`" if "alarm" in fields else "none"
        advice = re.sub(r"\{([A-Z]+)\}", r"\1", fields["advice"])
        advice = re.sub(r"`[^`]*`|(--[a-z]+(?:=\w+)?)", lambda m: f"`{m[1]}`" if m[1] else m[0], advice)
        yield f"| `{name}` | {alarm} | {capitalized(fields['sentence'])}. | {capitalized(advice)}. |\n"


def situation_page(top: str) -> str:
    head, rule, _ = read(top, SITUATION_PAGE).partition("|---|\n")
    return head + rule + "".join(situation_rows(top))


# ---- The pages


def split_at(page: str, region: str) -> tuple[str, str, str]:
    """The text before, in and after a region."""
    match = re.fullmatch(rf'(?s)(.*\n\.\\" BEGIN {region}\b[^\n]*\n)(.*)(\.\\" END {region}\n.*)', page)
    if not match:
        raise Mistake(f'put back the comments "BEGIN {region}" and "END {region}" in the manual page')
    return match[1], match[2], match[3]


def with_regions(page: str, **regions: str) -> str:
    for region, text in regions.items():
        before, _, after = split_at(page, region)
        page = before + text + after
    return page


def current_pages(top: str) -> dict[str, str]:
    flags, metrics, server_page = read_flags(top), read_metrics(top), read(top, SERVER_PAGE)
    return {
        SERVER_PAGE: with_regions(
            server_page,
            flags=flag_list(flags, constants_of(top), split_at(server_page, "flags")[1]),
            reloaded=reloaded_list(flags),
        ),
        METRICS_PAGE: with_regions(
            read(top, METRICS_PAGE),
            metrics=metric_list(metrics, of_etcd=False),
            etcd=metric_list(metrics, of_etcd=True),
            alerts=tagged_list(alert_entries(top)),
        ),
        SITUATION_PAGE: situation_page(top),
    }


def check(top: str, fix: bool = False) -> tuple[list[str], int]:
    """The complaints, and the number of pages."""
    try:
        pages = current_pages(top)
    except Mistake as mistake:
        return [str(mistake)], 1
    outdated = [path for path, text in pages.items() if text != read(top, path)]
    while fix and outdated:
        path = outdated.pop()
        with open(f"{top}/{path}", "w", encoding="utf-8") as file:
            file.write(pages[path])
    advice = "differs from the source's tables: make your change there, and run tests/lint/generated_pages.py --fix"
    return [f"{path} {advice}" for path in outdated], len(pages)


if __name__ == "__main__":
    sources.finish("generated_pages", *check(sources.TOP, fix="--fix" in sys.argv))
