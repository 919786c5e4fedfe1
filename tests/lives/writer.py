"""The client that writes all through a life."""

import itertools
import threading

from harness.poll import until

_PAUSE_S = 0.1
_BACK_S = 90


class Writer:
    """Stores one number after another. `store` returns once its number is acknowledged, or raises one of `errors`."""

    def __init__(self, store, errors):
        self._store, self._errors = store, errors
        self._acknowledged = []
        self._last_error = None
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._write, daemon=True)
        self._thread.start()

    def _write(self):
        for number in itertools.count():
            try:
                self._store(number)
            except self._errors as error:
                self._last_error = error
            else:
                self._acknowledged.append(number)
            if self._stop.wait(_PAUSE_S):
                return

    def acknowledged(self):
        return set(self._acknowledged.copy())

    def forget(self, numbers):
        """For writes that the resource was allowed to lose."""
        for number in numbers:
            self._acknowledged.remove(number)

    def wait_for_write(self):
        before = len(self._acknowledged)

        def has_written():
            assert len(self._acknowledged) > before, self._last_error
            return True

        until(has_written, _BACK_S, "it takes writes", quiet=(AssertionError,))

    def stop(self):
        self._stop.set()
        self._thread.join(_BACK_S)
