"""The task drivers, which start, isolate and stop the processes and containers of tasks."""
