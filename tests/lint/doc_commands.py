#!/usr/bin/env python3
"""A test runs every block of commands in the README and in docs/.

A test takes all blocks under a heading at once, by a call such as `follow(PAGE, "Heading", ...)` or `blocks(PAGE,
"Heading")`.  So this rule checks that each heading with commands is named, after its page, in a call of some test.  A
test that instead goes through a whole page asserts that `Page.unused()` is empty; that counts for every page that the
test names."""

import ast
import os
import re

import sources

# The tests in tests/docs go through all blocks of these pages, and fail for a new page that they do not know.
CHECKED_BY_TESTS = "docs/tutorial.md", "docs/about/performance.md", "docs/recipes/", "docs/clients/"
# The blocks of these pages are diagrams, formats, excerpts of the code, and commands that run the tests.
FOR_DEVELOPERS = "docs/ARCHITECTURE.md", "docs/contributing/", "docs/internals/"
# The commands that no test runs from the page's text, with the reasons.
EXCEPTIONS = {
    (
        "docs/operations/kubernetes.md",
        "Build the image",
    ): "needs a registry; `scripts/check --kubernetes` builds the same image",
}
# One scan finds both parts, so a line that begins with # inside a block is never taken for a heading.
PAGE_PART = re.compile(r"(?m)^ *```(?P<language>[\w-]*).*\n(?:.*\n)*? *```$|^#+ (?P<heading>.*)|(?<=\n\n) {4,}[^ `]")
OUTPUT_LANGUAGES = "text", "json"


def headings_with_commands(text):
    heading, found = None, []
    for part in PAGE_PART.finditer(text):
        heading = part["heading"] or heading
        if not part["heading"] and part["language"] not in OUTPUT_LANGUAGES:
            found.append(heading)
    return dict.fromkeys(found)


def python_calls(text):
    """The string arguments of each call.  Constants of the module are replaced by their values."""
    tree, constants = ast.parse(text), {}
    for statement in (each for each in tree.body if isinstance(each, ast.Assign)):
        names, values = (getattr(side, "elts", [side]) for side in (statement.targets[0], statement.value))
        constants.update(
            (name.id, value.value)
            for name, value in zip(names, values)
            if isinstance(name, ast.Name) and isinstance(value, ast.Constant)
        )
    return [
        [constants.get(each.id) if isinstance(each, ast.Name) else getattr(each, "value", None) for each in call.args]
        for call in ast.walk(tree)
        if isinstance(call, ast.Call)
    ]


def shell_calls(text):
    return [re.findall(r'"(.*?)"', line) for line in text.splitlines()]


def check(top, exceptions):
    """The complaints, and the number of pages."""
    pages = [
        page
        for page in ["README.md", *sources.files(top, ["docs"], (".md",))]
        if os.path.exists(os.path.join(top, page)) and not page.startswith(CHECKED_BY_TESTS + FOR_DEVELOPERS)
    ]
    sections = [
        (page, heading)
        for page in pages
        for heading in headings_with_commands("\n".join(sources.lines_of(top, page)) + "\n")
    ]
    tested = set()
    for path in sources.files(top, ["tests"], (".py", ".sh")):
        text = "\n".join(sources.lines_of(top, path))
        if path.startswith("tests/lint/") or not any(page in text for page in pages):
            continue
        for arguments in (python_calls if path.endswith(".py") else shell_calls)(text):
            tested.update((arguments[0], heading) for heading in arguments[1:])
        if ".unused()" in text:
            tested.update(section for section in sections if f'"{section[0]}"' in text)
    return [
        f'{page}: no test runs the commands under "{heading}": add the heading to a call of follow() in tests/docs'
        for page, heading in sections
        if (page, heading) not in tested and (page, heading) not in exceptions
    ] + [
        f'{page}: "{heading}" is tested or has no commands: remove it from the exceptions'
        for page, heading in exceptions
        if (page, heading) in tested or (page, heading) not in sections
    ], len(pages)


if __name__ == "__main__":
    sources.finish("doc_commands", *check(sources.TOP, EXCEPTIONS))
