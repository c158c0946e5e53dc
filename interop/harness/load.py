"""Background load, and records of what became of it. All times are those of `time.monotonic`."""

import collections
import contextlib
import dataclasses
import http.server
import threading
import time
from collections.abc import Callable, Iterable, Iterator

from harness.hosts import RUNNER


@dataclasses.dataclass(frozen=True)
class Attempt:
    began: float
    ended: float
    #: What the operation has had acknowledged.
    values: tuple[str, ...] = ()
    error: str | None = None


class Loop:
    """Repeats an operation in a thread of its own, until `stop` is set. The operation fails by any exception."""

    def __init__(self, operation: Callable[[], Iterable[str] | None], pause: float, stop: threading.Event) -> None:
        self.attempts: list[Attempt] = []
        self.thread = threading.Thread(target=self.run, args=(operation, pause, stop), daemon=True)
        self.thread.start()

    def run(self, operation: Callable[[], Iterable[str] | None], pause: float, stop: threading.Event) -> None:
        while not stop.is_set():
            began = time.monotonic()
            try:
                values = tuple(operation() or ())
                self.attempts.append(Attempt(began, time.monotonic(), values))
            except Exception as error:
                self.attempts.append(Attempt(began, time.monotonic(), error=repr(error)))
            stop.wait(pause)

    def successes(self, began_after: float = 0, ended_after: float = 0) -> list[Attempt]:
        return [it for it in self.attempts if not it.error and it.began >= began_after and it.ended >= ended_after]

    def last_error(self) -> str | None:
        return next((attempt.error for attempt in reversed(self.attempts) if attempt.error), None)


class Arrivals:
    """When each value first arrived at the end of a pipeline, and how often."""

    def __init__(self) -> None:
        self.times: dict[str, float] = {}
        self.counts: collections.Counter[str] = collections.Counter()

    def add(self, values: Iterable[str]) -> None:
        for value in values:
            self.counts[value] += 1
            self.times.setdefault(value, time.monotonic())

    def missing(self, values: Iterable[str]) -> list[str]:
        return [value for value in values if value not in self.times]

    def follow(self, lines: Iterable[str], values_of: Callable[[str], Iterable[str]]) -> None:
        """Reads a program's output in the background."""

        def read() -> None:
            for line in lines:
                self.add(values_of(line))

        threading.Thread(target=read, daemon=True).start()

    @contextlib.contextmanager
    def endpoint(self, values_of: Callable[[str], Iterable[str]]) -> Iterator[str]:
        """Yields a URL to which the hosts can post."""
        arrivals = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                arrivals.add(values_of(self.rfile.read(int(self.headers["Content-Length"])).decode()))
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 128

            def handle_error(self, *_: object) -> None:
                """A host that fails resets its connections."""

            def server_bind(self) -> None:
                # The base class looks up its own name, and the namespace has no name server.
                self.socket.bind(self.server_address)

        with Server((RUNNER, 0), Handler) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield f"http://{RUNNER}:{server.socket.getsockname()[1]}/"
            finally:
                server.shutdown()
