"""Push sinks: statsd and dogstatsd over UDP, and statsite over TCP. The telemetry block turns them on."""
