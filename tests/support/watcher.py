"""A client of GET /watch, for tests: reads the lines of one response."""

import json
import socket
import urllib.parse


class Watch:
    """with Watch(node, prefix="a/") as watch: watch.next()"""

    def __init__(self, node, headers=None, timeout=None, **parameters):
        query = urllib.parse.urlencode({name: value for name, value in parameters.items() if value is not None})
        self.connection = node.connect(timeout)
        http = self.connection.http
        http.connect()
        http.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            http.request("GET", f"/watch?{query}", headers=headers or {})
            self.response = http.getresponse()
        except BaseException:
            self.close()
            raise
        self.status, self.headers = self.response.status, self.response.headers
        self.revision = None  # all revisions up to this one have arrived
        self.beats = 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.connection.close()

    def line(self):
        """The next line as an object; None: the response has ended."""
        text = self.response.readline()
        return json.loads(text) if text else None

    def next(self):
        """The next revision that has events, whole: (revision, events).  None: the response has ended."""
        events = []
        while True:
            line = self.line()
            if line is None or "error" in line:
                return line
            assert self.revision is None or line["revision"] >= self.revision, (self.revision, line)
            events += line.get("events", [])
            if line.get("more"):
                continue
            self.revision = line["revision"]
            if events:
                return line["revision"], events
            self.beats += 1

    def take(self, n):
        return [self.next() for _ in range(n)]
