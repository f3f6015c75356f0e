"""A webhook that records each notification at once, and answers late."""

import io
import select
import threading
import time
from contextlib import closing, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from compose.lab.local.receiver import Receiver
from telemetry.shared.clock import SystemClock


@contextmanager
def slow_receiver(record, seconds, port=0, on_hang_up=lambda at: None):
    """Yield the URL of a webhook that appends to the file *record*, and answers after *seconds*.

    If the sender hangs up first, *on_hang_up* gets the time of the request.
    """
    receiver = Receiver(io.StringIO(), SystemClock(), record)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            receiver.take(self.rfile.read(int(self.headers["Content-Length"])))
            at = time.time()
            if select.select([self.connection], [], [], seconds)[0]:
                on_hang_up(at)
            with suppress(ConnectionError):
                self.send_response_only(200)
                self.end_headers()

    with closing(receiver), ThreadingHTTPServer(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/"
        finally:
            server.shutdown()
