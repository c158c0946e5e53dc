"""The `ottla dev` process, which runs for as long as this process holds its standard input open."""

import atexit
import json
import os
import selectors
import subprocess
import tempfile
from collections.abc import Sequence
from typing import Any

from ottla._binary import binary_path
from ottla._errors import OttlaError

STOP_TIMEOUT_SECONDS = 30
LOG_TAIL_BYTES = 64 * 1024

#: The servers that this process owns. The set also keeps the garbage collector from closing their pipes.
_running: set[DevProcess] = set()


class DevProcess:
    def __init__(self, arguments: Sequence[str]) -> None:
        binary = binary_path()
        # Unlike a pipe, a file never blocks the server. This one has no name, so it cannot be left behind.
        self._log = tempfile.TemporaryFile()
        self._final_log = ""
        try:
            # In a session of its own, the server can still clean up when the runner's process group is killed.
            self._child = subprocess.Popen(
                [binary, "dev", *arguments],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self._log,
                start_new_session=True,
            )
        except OSError as error:
            self._log.close()
            raise OttlaError(f"cannot run {binary}: {error.strerror}") from error
        assert self._child.stdin and self._child.stdout
        self._stdin, self._stdout = self._child.stdin, self._child.stdout
        _running.add(self)

    def wait_ready(self, timeout: float) -> dict[str, Any]:
        """Returns the server's addresses. After a failure or an interrupt, the process has ended."""
        try:
            return self._read_addresses(timeout)
        except BaseException:
            self._end()
            raise

    def logs(self) -> str:
        if self._log.closed:
            return self._final_log
        # pread leaves the file position alone, which the server shares.
        offset = max(0, os.fstat(self._log.fileno()).st_size - LOG_TAIL_BYTES)
        return os.pread(self._log.fileno(), LOG_TAIL_BYTES, offset).decode(errors="replace")

    def stop(self) -> None:
        if self in _running and (status := self._end()) != 0:
            raise OttlaError(f"ottla dev exited with status {status}\n{self.logs()}")

    def release(self) -> None:
        """Closes this process's end of the server's standard input."""
        _running.discard(self)
        self._stdin.close()

    def _read_addresses(self, timeout: float) -> dict[str, Any]:
        with selectors.DefaultSelector() as selector:
            selector.register(self._stdout, selectors.EVENT_READ)
            if not selector.select(timeout):
                raise OttlaError(f"ottla dev was not ready within {timeout} s\n{self.logs()}")
        line = self._stdout.readline().decode(errors="replace")
        try:
            return dict(json.loads(line))
        except ValueError:
            raise OttlaError(f"ottla dev failed to start\n{line}{self.logs()}") from None

    def _end(self) -> int:
        self.release()
        # A child that native code has forked may still hold the pipe.
        self._child.terminate()
        try:
            self._child.wait(STOP_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            self._child.kill()
        self._final_log = self.logs()
        self._log.close()
        self._stdout.close()
        return self._child.wait()


def _release_all() -> None:
    for process in list(_running):
        process.release()


def _stop_all() -> None:
    for process in list(_running):
        process.stop()


# A forked child must neither keep its parent's servers alive nor stop them.
os.register_at_fork(after_in_child=_release_all)
atexit.register(_stop_all)
