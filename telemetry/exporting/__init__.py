"""`outrider exporter`: threads that poll Nomad's API, and the conversion of the responses to series."""
