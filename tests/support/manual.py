"""Follows the pages of docs/operations and docs/etcd as an administrator would: pastes each block of commands, starts
the nodes that a block starts, and compares what the commands print with the output that the page shows below them.

    with PracticeCluster() as cluster:
        cluster.follow("docs/operations/add-node.md", "Start the new node", "Check the result")

tests/lint/doc_commands.py fails if a page has commands under a heading that no test names."""

import re
import time

from support.cluster import HANG_S
from support.guides import OUTPUT_LANGUAGES, Page, ReadmeCluster, blocks

INDEX = "docs/operations/index.md"
# Commands that only look.  A reader would repeat them until a node that has just started is up.
LOOKS = re.compile(
    r"((export|cd) .*\n)*(holdfast (doctor|status|health|member list|upgrade status)|etcdctl \S+ member list)\b.*\n"
)
# Output that comes with an exit status other than 0.
FAILURE = re.compile(r'(?m)^(problem |holdfast: ")')
# What differs between two runs: ids and digests, and numbers with their units.
VARYING = re.compile(r"\b(?=[a-f]*\d)[0-9a-f]{8,}\b|(?:\d[\d.]*(?:[mµ]?s|[hm]))+\b|\d[\d.]*(?: [KMG]?i?B\b)?")


def missing_lines(shown, output):
    """The lines that a page shows, but the output lacks.  Numbers, the amount of white space and the order of the lines
    may differ, and `...` stands for any text."""

    def normalize(text):
        return [" ".join(VARYING.sub("0", line).split()) for line in text.replace("...", "…").splitlines()]

    printed, missing = normalize(output), []
    for original, line in zip(shown.splitlines(), normalize(shown)):
        if line not in ("", "…"):
            pattern = ".*".join(re.escape(part.strip()) for part in line.split("…"))
            found = next((each for each in printed if re.fullmatch(pattern, each)), None)
            if found is None:
                missing.append(original)
            else:
                printed.remove(found)
    return missing


class Reader:
    """Adds follow() to a class that has paste(script) and start_node(command)."""

    exports = ""  # the `export` lines so far, which a reader's shell would remember

    def follow(self, path, *headings, replace=None):
        """Runs all blocks of commands under the headings, and returns their output.  `replace` maps text in the page,
        such as an example's directory, to the text that the test needs."""
        page, output = Page(path), ""
        texts = [block.text for block in page.blocks]
        for old, new in (replace or {}).items():
            texts = [text.replace(old, new) for text in texts]
        for heading in headings:
            assert page.commands(heading), f"{path} has no commands under {heading!r}"
            section = [
                (text, block.language in OUTPUT_LANGUAGES)
                for text, block in zip(texts, page.blocks)
                if block.heading == heading
            ]
            for (text, is_output), (below, is_output_below) in zip(section, section[1:] + [("", False)]):
                if not is_output:
                    output += self.run_block(text.replace("\\\n", ""), below if is_output_below else "")
        return output

    def run_block(self, script, shown):
        if script.startswith("holdfast server"):
            for command in script.splitlines():
                self.start_node(command)
            return ""
        deadline = time.monotonic() + (HANG_S if LOOKS.fullmatch(script) else 0)
        while True:
            try:
                output = self.paste(self.exports + "! " * bool(FAILURE.search(shown)) + script)
                missing = missing_lines(shown, output)
                assert not missing, f"the page shows {missing}, but the output of\n{script}is\n{output}"
                self.exports += "".join(re.findall(r"(?m)^export .*\n", script))
                return output
            except AssertionError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.25)


class ManualCluster(Reader, ReadmeCluster):
    """Has no nodes until a page starts them."""

    def start(self):
        return self

    def node(self, name):
        """The latest process with this name."""
        return next(node for node in reversed(self.nodes) if node.name == name)


class PracticeCluster(ManualCluster):
    """The three nodes that most pages use."""

    def start(self):
        try:
            servers, check = blocks(INDEX, "Start a practice cluster")
            self.run_block(servers, "")
            self.wait_announced()  # commands visit the addresses that the members announce
            self.run_block(check, "")
        except BaseException:
            self.print_logs()
            self.close()
            raise
        return self
