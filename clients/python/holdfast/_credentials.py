"""The token and the certificates. Their files may be replaced while the program runs."""

from __future__ import annotations

import contextlib
import os
import ssl

from ._fork import in_tls
from ._text_file import read_lines
from ._tls import new_context
from ._values import visible_ascii


def _readable(option: str, path: str | None) -> str | None:
    """The error does not repeat `path`, which may be a private key that was passed by mistake."""
    if not path:
        return None
    try:
        open(path, "rb").close()
    except OSError as problem:
        raise ValueError(f"{option} must be the name of a file that can be read: {problem.strerror}") from None
    return os.path.abspath(path)


def _read_token(path: str) -> str:
    """The first line that is neither blank nor a comment, so a node's file of root tokens works too."""
    for number, line in enumerate(map(str.lstrip, read_lines(path)), 1):
        if line and not line.startswith("#"):
            return visible_ascii(f"token at {path}:{number}", line)
    return ""


def _read_authorities(path: str) -> str:
    """Never empty, because ssl would then trust the system's authorities. It takes only ASCII."""
    lines = [line.lstrip() for line in read_lines(path) if line and line.isascii()]
    begins, ends = (sum(line.startswith(f"-----{word} ") for line in lines) for word in ("BEGIN", "END"))
    if not begins or begins != ends:
        raise ValueError(f"{path}: cacert must be PEM with whole certificates, each from its BEGIN to its END line")
    return "\n".join(lines)


class Token:
    """`text` is empty if the client has no token."""

    def __init__(self, text: str | None, path: str | None) -> None:
        self._path = os.path.abspath(path) if path and text is None else None
        text = _read_token(self._path) if self._path else (text or "").lstrip("\ufeff").strip()
        self.has_file = self._path is not None
        self.text = text and visible_ascii("token", text)

    def reload(self) -> None:
        """A client without a token gets none, because its endpoints were not checked for encryption."""
        if self.text and self._path and os.path.isfile(self._path):  # a pipe could block
            with contextlib.suppress(OSError, ValueError):  # the file is being replaced
                self.text = visible_ascii("token", _read_token(self._path))


class Certificates:
    def __init__(self, cacert: str | None, cert: str | None, key: str | None) -> None:
        self._paths = _readable("cacert", cacert), _readable("cert", cert), _readable("key", cert and key)
        self.are_given = any(self._paths)
        self._loaded = self._load() if self.are_given else None

    def context(self) -> ssl.SSLContext:
        """For a new connection."""
        if self._loaded is None:
            self._loaded = self._load()
        with contextlib.suppress(OSError, ValueError):  # the files are being replaced, or are gone
            if self._versions() != self._loaded[0]:
                self._loaded = self._load()
        return self._loaded[1]

    def _versions(self) -> list[tuple[int, int, int]]:
        return [(file.st_ino, file.st_ctime_ns, file.st_size) for file in map(os.stat, filter(None, self._paths))]

    def _load(self) -> tuple[list[tuple[int, int, int]], ssl.SSLContext]:
        versions, (cacert, cert, key) = self._versions(), self._paths
        for path in filter(os.path.isfile, filter(None, (cert, key))):  # a pipe can be read only once
            read_lines(path)
        authorities = _read_authorities(cacert) if cacert else ""
        # OpenSSL reads the other files itself, because Python cannot give it a key from memory.
        try:
            with in_tls:
                # cadata would skip a certificate that has OpenSSL's trust settings.
                context = new_context(cacert) if "BEGIN TRUSTED" in authorities else new_context(cadata=authorities)
                if cert:
                    context.load_cert_chain(cert, key)
        except ssl.SSLError as problem:
            problem.strerror = f"{problem.strerror}; cacert, cert and key must be PEM with LF or CRLF line ends"
            raise
        return versions, context
