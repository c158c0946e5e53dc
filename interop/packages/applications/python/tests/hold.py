"""Holds a cluster until it is killed, beside a forked child that survives it."""

import os
import signal
from pathlib import Path


def test_hold(kafka):
    if os.fork():
        Path("held").write_text(str(kafka.pid))
    signal.pause()
