"""The certificate of `serve.tls`, read again when its files change."""

import logging
import ssl
from pathlib import Path

from compose.settings.topology import handed_over

log = logging.getLogger("outrider.serve")


class ServerCertificate:
    """Keeps the last good certificate if reading fails, so that alerting continues. `problem` has the reason."""

    def __init__(self) -> None:
        self.context: ssl.SSLContext | None = None
        self.problem = ""
        self._loaded: list[bytes] = []

    def follow(self, files: tuple[str, str] | None) -> None:
        """Load the certificate and the key in *files*, unless they are loaded."""
        before, self.problem = self.problem, ""
        if files is None:
            self.context, self._loaded = None, []
            return
        files = handed_over(files[0]), handed_over(files[1])
        try:
            if (content := [Path(each).read_bytes() for each in files]) != self._loaded:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                context.load_cert_chain(*files, password="")
                self.context, self._loaded = context, content
        except OSError as error:
            self.problem = (
                f"serve.tls: cannot use {' and '.join(files)}: {error.strerror}; give a PEM certificate and its"
                " unencrypted key"
            )
            if self.problem != before:
                log.warning("%s", self.problem)
