"""Makes, reads and checks certificates, and builds the TLS contexts of listeners and dialers.

Nothing is imported here: an agent without TLS loads no library for it.
"""
