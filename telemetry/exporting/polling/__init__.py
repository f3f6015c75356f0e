"""The threads of the exporter. Each reads one subject, judges, or stores."""
