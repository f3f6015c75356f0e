# The site that `make docs` builds. MkDocs refuses a configuration inside docs/.
site_name: Outrider
docs_dir: ../docs
site_dir: ../.outrider/site
theme:
  name: mkdocs
  highlightjs: false # it would be loaded from another host
plugins: [search]
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:
  - Home: index.md
  - Newcomer:
      - Try it: start/try.md
      - One command: start/standalone.md
      - Only rules and dashboards: start/mixin.md
      - Install on a real Nomad: start/install.md
      - Install as a Nomad job: start/deploy.md
  - On call:
      - When you are paged: on-call/paged.md
      - Read a message: on-call/messages.md
      - Acknowledge and silence: on-call/answer.md
      - Incidents: on-call/incidents.md
      - The web pages: on-call/web.md
      - The quorum: on-call/quorum.md
      - Restart or reboot: on-call/restart.md
      - When an alert ends: on-call/ends.md
      - Find the cause: on-call/why.md
      - What changed: on-call/changes.md
      - Report on the past: on-call/report.md
      - Too many messages: on-call/noise.md
      - Dashboards: on-call/dashboards.md
      - My alert did not arrive: on-call/no-alert.md
  - Owner of a job:
      - Alerts about your job: jobs/index.md
      - Say what must be true: jobs/expectations.md
      - How jobs are judged: jobs/judging.md
      - Batch jobs: jobs/batch.md
  - Operator:
      - Change: operate/change.md
      - Upgrade or remove: operate/upgrade.md
      - Production and staging: operate/clusters.md
      - Secure: operate/secure.md
      - Size: operate/size.md
      - Run serve: operate/serve.md
      - Delivery: operate/delivery.md
      - Your own Prometheus: operate/merge.md
      - Scraping: operate/scraping.md
      - Other back ends: operate/back-ends.md
      - Python API: operate/python.md
  - Reference:
      - Settings: reference/settings.md
      - Receivers: reference/receivers.md
      - Commands: reference/commands.md
      - Alerts: reference/alerts.md
      - Rules: reference/rules.md
      - Metrics: reference/metrics.md
      - Checks: reference/checks.md
      - serve: reference/serve.md
      - Messages: reference/messages.md
      - why, report and ok-to-stop: reference/inspection.md
      - build: reference/build.md
      - deploy: reference/deploy.md
      - Clusters: reference/clusters.md
      - Dashboards: reference/dashboards.md
      - The demo: reference/demo.md
      - Measurements: reference/measurements.md
      - Scoreboard: reference/scoreboard.md
  - The agent:
      - Run the agent: agent/running.md
      - Jobs: agent/jobs.md
      - Differences from Nomad: agent/differences.md
      - Missing commands and flags: agent/flags.md
      - Limits: agent/limits.md
      - Upgrade: agent/upgrade.md
      - ACLs: agent/acl.md
      - TLS: agent/tls.md
      - Consul: agent/consul.md
      - Vault: agent/vault.md
      - Telemetry: agent/telemetry.md
      - A production cluster: agent/production.md
  - Contributor:
      - Architecture of the suite: contributing/architecture.md
      - Architecture of the agent: contributing/agent-architecture.md
      - How to add things: contributing/adding.md
      - Glossary: contributing/glossary.md
      - Tests: contributing/tests.md
      - The drill: contributing/drill.md
      - Releases: contributing/releases.md
