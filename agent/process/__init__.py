"""One agent process: it starts the server, the client and the HTTP API, reloads them, and stops them on a signal."""
