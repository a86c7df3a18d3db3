"""Finds the program, and exchanges lines with ``gregor run``."""

import json
import os
import platform
import subprocess
import sys
import threading
from collections import deque
from contextlib import suppress
from importlib import metadata
from pathlib import Path
from typing import IO, Any, cast

_LOG_LINES = 40
_EXIT_SECONDS = 30


class GregorError(Exception):
    """The cluster has refused a request, or its process has failed."""


def _find_program() -> str:
    if chosen := os.environ.get("GREGOR_BINARY"):
        return chosen
    name = "gregor.exe" if sys.platform == "win32" else "gregor"
    candidates = [Path(__file__).parent.parent / "bin" / name]  # pip install --target records a wrong path
    with suppress(metadata.PackageNotFoundError):
        candidates += [Path(file.locate()) for file in metadata.files("gregor-kafka") or [] if file.name == name]
    for path in candidates:
        if path.is_file():
            if not os.access(path, os.X_OK):  # the caches of CI servers may drop the mode
                with suppress(OSError):  # the start reports the result
                    path.chmod(0o755)
            return str(path.resolve())
    raise GregorError(
        f"gregor-kafka has no program for {sys.platform} on {platform.machine()}: "
        "install the wheel for this platform, or set GREGOR_BINARY to a build of gregor"
    )


class Process:
    """A running ``gregor run``. It ends with this interpreter at the latest."""

    def __init__(self, flags: list[str]) -> None:
        program = _find_program()
        try:
            self._child = subprocess.Popen(
                [program, "run", *flags], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
            )
        except OSError as error:
            raise GregorError(
                f"cannot start {program}: {error.strerror}; set GREGOR_BINARY to a gregor that may run here"
            ) from error
        self._requests = cast("IO[bytes]", self._child.stdin)
        self._answers = cast("IO[bytes]", self._child.stdout)
        self._lock = threading.Lock()
        self._unread_answers = 0
        self._closed = False
        self._log: deque[bytes] = deque(maxlen=_LOG_LINES)
        self._log_reader = threading.Thread(target=self._read_log, name="gregor-log", daemon=True)
        self._log_reader.start()
        try:
            self.addresses = self._read_answer()
        except BaseException:
            self._end()
            raise

    def _read_log(self) -> None:
        with cast("IO[bytes]", self._child.stderr) as lines:
            for line in lines:
                self._log.append(line)

    @property
    def log(self) -> str:
        return b"".join(self._log.copy()).decode(errors="replace")

    def request(self, op: str, **fields: object) -> dict[str, Any]:
        line = json.dumps({"op": op, **fields}).encode() + b"\n"
        with self._lock:
            if self._closed:
                raise GregorError("the cluster is closed")
            self._unread_answers += 1
            with suppress(OSError):  # the read reports why the process has exited
                self._requests.write(line)
                self._requests.flush()
            while self._unread_answers:  # a test's timeout may have interrupted an earlier request
                answer = self._read_answer()
                self._unread_answers -= 1
        if "error" in answer:
            raise GregorError(answer["error"])
        return answer

    def _read_answer(self) -> dict[str, Any]:
        line = self._answers.readline()
        if not line:
            self._wait()
            raise self._exit_error()
        return cast("dict[str, Any]", json.loads(line))

    def _exit_error(self) -> GregorError:
        return GregorError(f"gregor exited with status {self._child.returncode}; its log ends with:\n{self.log}")

    def _wait(self) -> None:
        try:
            self._child.wait(_EXIT_SECONDS)
        except subprocess.TimeoutExpired:
            self._child.kill()
            self._child.wait()
        self._log_reader.join(_EXIT_SECONDS)  # the log ends when the data is deleted

    def _end(self) -> None:
        self._closed = True
        self._child.terminate()  # a forked process may keep the standard input open
        self._wait()
        with self._lock, suppress(OSError):  # an unsent request cannot be flushed
            self._answers.close()
            self._requests.close()

    def close(self) -> None:
        has_failed = not self._closed and self._child.poll() not in (None, 0)
        self._end()
        if has_failed:
            raise self._exit_error()
