"""Something that is not Holdfast answers at a node's address, as a proxy does that has lost its route."""

import contextlib
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from support.cluster import Node


@contextlib.contextmanager
def serving(port: int, answer: Callable[[BaseHTTPRequestHandler], object]) -> Iterator[int]:
    """Calls `answer` for each request, and then closes its connection.  Yields the port."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            with contextlib.suppress(ConnectionError):
                answer(self)

        def do_POST(self) -> None:
            self.do_GET()

        def do_DELETE(self) -> None:
            self.do_GET()

    with ThreadingHTTPServer(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


@contextlib.contextmanager
def instead_of(node: Node, status: int) -> Iterator[list[str]]:
    """Kills the node, and starts it again afterwards.  Yields the paths that have been requested."""

    def answer(request: BaseHTTPRequestHandler) -> None:
        paths.append(request.path)
        request.send_response_only(status)
        request.end_headers()
        request.wfile.write(b"<p>no route</p>\n")

    paths: list[str] = []
    node.kill()
    with serving(node.http_port, answer):
        yield paths
    node.start()
    node.cluster.wait_ready()
