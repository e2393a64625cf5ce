"""Measures time across a sleep of the machine."""

import time

# Timers stop while the machine sleeps, so no wait lasts longer than this without a look at the clocks.
TICK_SECONDS = 1.0


class Stopwatch:
    """Uses two clocks, because the monotonic one stops while the machine sleeps, and the other can be set back."""

    def __init__(self) -> None:
        self.monotonic = time.monotonic()
        self.wall = time.time()

    def elapsed(self) -> float:
        return max(time.monotonic() - self.monotonic, time.time() - self.wall)
