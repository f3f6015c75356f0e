"""The Grafana dashboards as Python objects, their JSON, and a preview without Grafana."""
