"""A TCP relay with the latency and bandwidth of a long or thin link, in front of a node's raft port."""

import contextlib
import queue
import socket
import threading
import time

PIECE = 16384


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class SlowLink:
    """Takes over the node's raft address; start the node with `flag`. All connections share the bandwidth."""

    def __init__(self, node):
        self.delay = 0.0  # seconds, each way
        self.bytes_per_second = None  # unlimited
        self.size_limit = None  # a larger piece stalls its connection for good
        self.carried = 0
        self.wire, self.idle_at = threading.Lock(), 0.0
        self.target = ("127.0.0.1", node.cluster.ports.take())
        self.flag = f"--raft-listen=127.0.0.1:{self.target[1]}"
        self.listener = socket.create_server(("127.0.0.1", node.raft_port))
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * PIECE)
        spawn(self.accept)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                spawn(self.relay, self.listener.accept()[0])

    def relay(self, near):
        time.sleep(2 * self.delay)  # TCP's handshake
        with near, contextlib.suppress(OSError), socket.create_connection(self.target) as far:
            for end in near, far:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            back = threading.Thread(target=self.carry, args=(far, near), daemon=True)
            back.start()
            self.carry(near, far)
            back.join()

    def transmit(self, size):
        """Waits until so many bytes are on the wire."""
        with self.wire:
            self.carried += size
            if not self.bytes_per_second:
                return
            done = self.idle_at = max(self.idle_at, time.monotonic() - 0.01) + size / self.bytes_per_second
        time.sleep(max(0, done - time.monotonic()))

    def carry(self, source, sink):
        in_flight = queue.Queue()
        delivery = threading.Thread(target=self.deliver, args=(in_flight, sink), daemon=True)
        delivery.start()
        with contextlib.suppress(OSError):
            while data := source.recv(PIECE):
                if len(data) > (self.size_limit or PIECE):
                    while source.recv(PIECE):
                        pass
                    break
                self.transmit(len(data))
                in_flight.put((time.monotonic() + self.delay, data))
        in_flight.put(None)
        delivery.join()

    @staticmethod
    def deliver(in_flight, sink):
        with contextlib.suppress(OSError):
            for due, data in iter(in_flight.get, None):
                time.sleep(max(0, due - time.monotonic()))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)
