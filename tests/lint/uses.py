#!/usr/bin/env python3
"""uses: each file of the product includes the project's headers whose names it uses, and no others.

So the includes show which module uses which.  A .c file need not repeat the includes of its own header.
The common headers of libraries must be included directly too, but a spare one is no complaint.

    tests/lint/uses.py --fix      rewrites the includes

The check reads names with regular expressions, which is enough for code in our style.  It cannot see a name
that a macro pastes together, so an include with a comment on its line is always kept.
"""

import os
import re
import sys

import includes
import sources

INCLUDE = re.compile(r'^#include ([<"][^>"]+[>"])(.*)$', re.M)
GENERATED = re.compile(r"\.pb-c\.|(?:console|console_gzipped|playground)_files\.c$")
SYSTEM_NAMES = {
    "<cjson/cJSON.h>": r"cJSON\w*",
    "<api/etcd/etcd.pb-c.h>": r"Etcd__\w+|etcd__\w+|ProtobufC\w+",
    "<errno.h>": r"errno",
    "<inttypes.h>": r"(?:PRI|SCN)[dux](?:16|32|64)",
    "<lmdb.h>": r"MDB_\w+|mdb_\w+",
    "<stdio.h>": r"FILE|std(?:in|out|err)|(?:v?s?n?f?printf|f?puts|sscanf)(?=\()",
    "<stdlib.h>": r"(?:free|[mc]alloc|realloc|getenv|qsort|strtou?ll?)(?=\()",
    "<string.h>": r"(?:mem(?:cpy|move|set|cmp|chr)|str(?:n?len|n?cmp|r?chr|str|c?spn|error|dup))(?=\()",
}
# Nearly every file uses these, so it is enough that one of its headers includes them.
BASIC_NAMES = {"<stddef.h>": r"size_t|NULL", "<stdint.h>": r"u?int\d+_t"}


def outside_braces(code):
    """The code without the bodies of functions, structs and initializers."""
    kept, depth = [], 0
    for part in re.split(r"([{}])", code):
        depth -= part == "}"
        if depth == 0:
            kept.append(part)
        depth += part == "{"
    return "".join(kept)


class Source:
    """The names that a file declares and uses.  A struct or an enum is named with its keyword."""

    def __init__(self, top, path):
        self.path = path
        self.text = "\n".join(sources.lines_of(top, path))
        self.code = INCLUDE.sub("", sources.without_comments(INCLUDE.sub("", self.text)))
        self.code = self.code.replace('extern "" {', "")
        self.code = re.sub(r"\b(?:TAILQ|LIST|RB)_HEAD\((\w+), \w+\)", r"struct \1 {}", self.code)
        self.includes = {match[1]: match[2] for match in INCLUDE.finditer(self.text)}
        self.opaque = set(re.findall(r"^(struct \w+);", self.code, re.M))
        self.declared = self.find_declared()
        self.members = set(
            re.findall(
                r"(\w+)(?:\[[^\]]*\])*(?: : \d+)?[;,]|\(\*(\w+)\)",
                "".join(re.findall(r"^(?:static const )?(?:struct|union)[ \w]*\{(.*?)^\}", self.code, re.M | re.S)),
            )
        )
        self.members = {name for pair in self.members for name in pair}
        self.accessed = set(re.findall(r"(?:->|\.)([a-z_]\w*)", self.code))
        self.used = self.find_used()

    def find_declared(self):
        names = set(re.findall(r"^#define (\w+)", self.code, re.M))
        names |= set(re.findall(r"\b((?:struct|union|enum) \w+) \{", self.code))
        for body in re.findall(r"\benum ?\w* \{(.*?)\}", self.code, re.S):
            names |= set(re.findall(r"(?:^|,)\s*([A-Z]\w*)", body))
        top = outside_braces(re.sub(r"^#(?:.*\\\n)*.*", "", self.code, flags=re.M))
        names |= set(re.findall(r"typedef [^;(]*\(\*(\w+)\)", top))
        top = re.sub(r"\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)", "()", top)
        names |= set(re.findall(r"\b([a-z]\w*)\(\)", top))
        for declaration in re.findall(r"\b(?:typedef|extern|static|\w+_fn) [^;(]*;", top):
            names |= set(re.findall(r"(\w+)(?:\[[^\]]*\])* *[,;=]", declaration))
        return names - {"static_assert"}

    def find_used(self):
        code = re.sub(r"(?:->|\.)\s*\w+", "", self.code)
        words = set(re.findall(r"\b(?:struct|union|enum) \w+|\w+", code))
        # A variable or a member may have the name of a function.
        variables = set(re.findall(r"\b(?!return|else)\w+ \**([a-z]\w*)(?= =|[;,)\[])", code))
        variables |= set(re.findall(r", \**([a-z]\w*)(?= =|;)", code))
        variables |= {word for word in words if re.fullmatch("[a-z0-9]+", word)}
        return words - (variables - set(re.findall(r"(\w+)\(", code)))


class Tree:
    def __init__(self, top):
        self.files = {
            path: Source(top, path)
            for path in sources.files(top, ("src", "include"), (".c", ".h"))
            if not GENERATED.search(path)
        }
        self.layers = {path.split("/")[1] for path in self.files}
        self.visible = {layer: self.headers_for(includes.Rules(top, layer)) for layer in self.layers - {"holdfast"}}
        self.included = {
            path: {self.resolve(include) for include in source.includes} - {None} for path, source in self.files.items()
        }

    def resolve(self, include):
        """The path of an included header, or None if it is not one of the project's."""
        paths = (f"{folder}/{include[1:-1]}" for folder in ("src", "include"))
        return next((path for path in paths if path in self.files), None)

    def is_ours(self, include):
        return include[1:].split("/")[0] in self.layers

    def direct(self, source):
        return self.included[source.path]

    def closure(self, paths):
        found, pending = set(), list(paths)
        while pending:
            path = pending.pop()
            if path not in found:
                found.add(path)
                pending += self.direct(self.files[path])
        return found

    def own_header(self, source):
        """The header with the file's name, if it declares something that the file defines."""
        path = os.path.splitext(source.path)[0] + ".h"
        if path != source.path and path in self.files and self.files[path].declared & source.declared:
            return path
        return None

    def headers_for(self, rules):
        return [
            file for path, file in self.files.items() if path.endswith(".h") and rules.allows(path.split("/", 1)[1])
        ]

    def members_of(self, source, headers):
        return source.members.union(*(self.files[path].members for path in headers))

    def needed(self, source):
        reached = self.closure(self.direct(source))
        unknown_members = source.accessed - self.members_of(source, reached)
        own = self.own_header(source)
        needed, declarers = {own} - {None}, {}
        # A .c file defines the functions that a header declares, and has all its other names to itself.
        private = set(re.findall(r"^static [^=;(]*?(\w+) *[(=;\[]", source.code, re.M))
        private |= {name for name in source.declared if source.path.endswith(".h") or not name.islower() or " " in name}
        for header in self.visible.get(source.path.split("/")[1], []):
            if header is source:
                continue
            for name in (header.declared & source.used) - private - source.opaque:
                # A pointer to a struct needs no definition, until a member is used.
                is_pointer = name.startswith("struct ") and not re.search(
                    rf"(?<!extern const ){name}\b(?! \*)", source.code
                )
                uses_member = source.path.endswith(".c") and header.members & unknown_members
                if header.path in reached or not is_pointer or uses_member:
                    declarers.setdefault(name, []).append(header.path)
        for paths in declarers.values():
            needed.add(min(paths, key=lambda path: (path != own, path not in reached, path)))
        # A struct that has no definition here still needs a declaration.
        for name in sorted(name for name in source.used - source.opaque - source.declared if " " in name):
            paths = [path for path in reached if name in self.files[path].opaque]
            if paths and name not in declarers and not needed.intersection(paths):
                needed.add(min(paths, key=lambda path: (path not in self.direct(source), path)))
        # The type of `a->b->c` is not named, but its header is needed.
        unexplained = source.accessed - self.members_of(source, self.closure(needed))
        for path in sorted(reached - {source.path}, key=lambda path: (path not in self.direct(source), path)):
            if self.files[path].members & unexplained:
                needed.add(path)
                unexplained -= self.members_of(source, self.closure([path]))
        return needed - (self.direct(self.files[own]) if own else set())

    def wanted_includes(self, source):
        """Maps each include that the file should have to the rest of its line."""
        wanted = {include: rest for include, rest in source.includes.items() if rest or self.resolve(include) is None}
        needed = self.needed(source)
        for path in needed:
            include = f"<{path.split('/', 1)[1]}>"
            wanted[include] = source.includes.get(include, "")
        own = self.own_header(source)
        for include, names in SYSTEM_NAMES.items():
            if re.search(rf"(?<![\w.>])(?:{names})\b", source.code) and not (
                own and include in self.files[own].includes
            ):
                wanted.setdefault(include, "")
        inherited = {include for path in self.closure(needed) for include in self.files[path].includes}
        for include, names in BASIC_NAMES.items():
            if source.path.endswith(".h") and include not in inherited and re.search(rf"\b(?:{names})\b", source.code):
                wanted.setdefault(include, "")
        return wanted


def rewritten(tree, source, wanted):
    """The file's text with one block of includes: its own header, the project's, the system's."""
    own = tree.own_header(source)
    groups = [[], [], []]
    for include, rest in sorted(wanted.items(), key=lambda item: item[0][1:-1]):
        is_own = own is not None and tree.resolve(include) == own
        group = 0 if is_own else 1 if tree.is_ours(include) else 2
        groups[group].append(f"#include {include}{rest}\n")
    block = "".join("".join(group) + "\n" for group in groups if group)
    old = (
        re.search(r"(?:^#include .*\n+)+", source.text, re.M)
        or re.search(r"(?<=_H\n\n)", source.text)
        or re.search(r"(?<=\*/\n)", source.text)
    )
    later = {match[1] for match in INCLUDE.finditer(source.text, old.end())}  # conditional ones stay where they are
    block = "".join(line for line in block.splitlines(True) if not any(include in line for include in later))
    return source.text[: old.start()] + block + source.text[old.end() :]


def check(top, fixes=False):
    tree, complaints = Tree(top), []
    for source in tree.files.values():
        wanted = tree.wanted_includes(source)
        missing, spare = wanted.keys() - source.includes.keys(), source.includes.keys() - wanted.keys()
        complaints += [f"{source.path}: uses {include}, and must include it" for include in sorted(missing)]
        complaints += [f"{source.path}: includes {include}, and uses nothing of it" for include in sorted(spare)]
        if fixes and (missing or spare):
            with open(os.path.join(top, source.path), "w", encoding="utf-8") as file:
                file.write(rewritten(tree, source, wanted))
    return complaints, len(tree.files)


if __name__ == "__main__":
    if sys.argv[1:] == ["--fix"]:
        for _ in range(5):  # a header's new includes change what its .c file needs
            if not check(sources.TOP, fixes=True)[0]:
                break
    found, checked = check(sources.TOP)
    sources.finish("uses", found + ["run tests/lint/uses.py --fix"] * bool(found), checked)
