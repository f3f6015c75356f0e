"""Makes the first use of a msgspec type safe among threads.

msgspec compiles a type on first use, and the process crashes if another thread uses the half-compiled type.
"""

import threading

import msgspec

_LOCK = threading.RLock()
_DONE: set[object] = set()


def compiled[Kind](kind: Kind) -> Kind:
    """Return the type *kind*, ready for msgspec in any thread."""
    if kind not in _DONE:
        with _LOCK:
            msgspec.msgpack.Decoder(kind)
            _DONE.add(kind)
    return kind
