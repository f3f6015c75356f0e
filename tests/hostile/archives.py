"""Archives and repositories that are small on the wire and expensive to unpack, and a web server that misbehaves."""

import bz2
import contextlib
import functools
import gzip
import io
import struct
import subprocess
import tarfile
import threading
import zipfile
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

MB = 1 << 20


def tar_of(*entries):
    """Return a tar file. An entry is (name, bytes), (name, target of a link), or (name, target, type)."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for name, content, *kind in entries:
            entry = tarfile.TarInfo(name)
            if isinstance(content, str):
                entry.type, entry.linkname = kind[0] if kind else tarfile.SYMTYPE, content
            else:
                entry.size, entry.mode = len(content), 0o6755
            archive.addfile(entry, io.BytesIO(content) if entry.size else None)
    return data.getvalue()


def zip_of(*entries):
    """Return a zip file of (name, bytes)."""
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in entries:
            archive.writestr(name, content)
    return data.getvalue()


def zip_index(count):
    """Return a zip file whose index lists one entry *count* times."""
    one = zip_of(("a", b""))
    start, end = one.index(b"PK\1\2"), one.index(b"PK\5\6")
    index = one[start:end] * count
    return one[:start] + index + struct.pack("<4s4H2LH", b"PK\5\6", 0, 0, 1, 1, len(index), start, 0)


def zeros(megabytes, compress=gzip.compress):
    """Return a compressed stream of zeros."""
    return compress(bytes(MB)) * megabytes


def huge_entry(megabytes, kind=tarfile.REGTYPE):
    """Return a tar.bz2 file with one entry, or one extended header, of zeros."""
    entry = tarfile.TarInfo("huge")
    entry.type, entry.size = kind, megabytes * MB
    return bz2.compress(entry.tobuf(tarfile.GNU_FORMAT)) + zeros(megabytes + 1, bz2.compress)


def repository(path, *, levels=0, content="text", submodule=""):
    """Make a bare repository with the file `f` in each of 10 ** *levels* directories."""

    def git(*words, given=""):
        command = ["git", "-C", path, "-c", "user.name=t", "-c", "user.email=t@example.org", *words]
        return subprocess.run(command, input=given, capture_output=True, text=True, check=True).stdout.strip()

    path.mkdir()
    git("init", "--bare")
    listed = f"100644 blob {git('hash-object', '-w', '--stdin', given=content)}\tf\n"
    if submodule:
        modules = git("hash-object", "-w", "--stdin", given=f'[submodule "s"]\npath = s\nurl = {submodule}\n')
        listed += f"100644 blob {modules}\t.gitmodules\n160000 commit {'1' * 40}\ts\n"
    tree = git("mktree", given=listed)
    for _ in range(levels):
        tree = git("mktree", given="".join(f"040000 tree {tree}\t{name}\n" for name in range(10)))
    git("update-ref", "HEAD", git("commit-tree", "-m", "all", tree))
    git("update-server-info")


class _Handler(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        kind, _, rest = self.path[1:].partition("/")
        with contextlib.suppress(OSError):
            match kind:
                case "to" | "loop":
                    self.send_response(302)
                    self.send_header("Location", unquote(rest) if kind == "to" else self.path)
                    self.end_headers()
                case "echo":
                    self.wfile.write(f"{self.path} {' '.join(self.headers.values())}\r\n\r\n".encode())
                case "endless" | "crumbs":
                    self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
                    part = b"1\r\nx\r\n" * 50_000 if kind == "crumbs" else b"100000\r\n" + bytes(MB) + b"\r\n"
                    while True:
                        self.wfile.write(part)
                case "silent":
                    self.server.waiting.append(self)
                    try:
                        self.rfile.read()
                    finally:
                        self.server.waiting.remove(self)
                case _:
                    super().do_GET()


@contextlib.contextmanager
def serving(folder):
    """Yield a server of *folder* with its `url`; `waiting` has the open requests for /silent."""
    with ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(_Handler, directory=folder)) as server:
        server.socket.listen(128)
        server.url, server.waiting = f"http://127.0.0.1:{server.server_port}", []
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
