"""Code that several packages use, and that imports none of them: clocks, files, addresses and a small HTTP server."""
