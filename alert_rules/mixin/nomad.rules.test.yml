# Run: promtool test rules nomad.rules.test.yml
# Each critical alert has a scenario in which it fires, and one in which it must not. A series has one value a minute.
rule_files: [nomad.rules.yml]
evaluation_interval: 15s
tests:

- name: NomadQuorumLost fires when the servers leave service discovery, c after 5 minutes and the others after 10
  interval: 1m
  input_series:
  - {series: 'up{job="nomad", instance="a"}', values: 1x9 stale}
  - {series: 'up{job="nomad", instance="b"}', values: 1x9 stale}
  - {series: 'up{job="nomad", instance="c"}', values: 1x4 stale}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="a"}', values: 7x9 stale}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="b"}', values: 7x9 stale}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="c"}', values: 7x4 stale}
  # Only a leader has these two series.
  - {series: 'nomad_raft_leader_lastContact_count{job="nomad", instance="a"}', values: 0+250x9 stale}
  - {series: 'nomad_nomad_autopilot_failure_tolerance{job="nomad", instance="a"}', values: 1x4 0x4 stale}
  promql_expr_test:
  - expr: &pages group by (alertname, scrape_job) (ALERTS{alertstate="firing", severity="critical"})
    eval_time: 8m
    exp_samples: []
  - expr: group(ALERTS{alertstate="firing", alertname="NomadQuorumAtRisk"})
    eval_time: 8m
    exp_samples:
    - {labels: '{}', value: 1}
  # NomadQuorumLost inhibits NomadNoLeader in Alertmanager.
  - expr: *pages
    eval_time: 15m
    exp_samples:
    - {labels: '{alertname="NomadQuorumLost", scrape_job="nomad"}', value: 1}
    - {labels: '{alertname="NomadNoLeader", scrape_job="nomad"}', value: 1}

- name: NomadQuorumLost fires for one of two clusters without labels
  interval: 1m
  input_series:
  - {series: 'up{job="prod", instance="a"}', values: 1x4 0x5}
  - {series: 'nomad_raft_appliedIndex{job="prod", instance="a"}', values: 7x4 stale}
  - {series: 'nomad_raft_leader_lastContact_count{job="prod", instance="a"}', values: 0+250x4 stale}
  - {series: 'up{job="staging", instance="x"}', values: 1x10}
  - {series: 'nomad_raft_appliedIndex{job="staging", instance="x"}', values: 7x10}
  - {series: 'nomad_raft_leader_lastContact_count{job="staging", instance="x"}', values: 0+250x10}
  promql_expr_test:
  - expr: *pages
    eval_time: 10m
    exp_samples:
    - {labels: '{alertname="NomadQuorumLost", scrape_job="prod"}', value: 1}
    - {labels: '{alertname="NomadNoLeader", scrape_job="prod"}', value: 1}

- name: NomadQuorumLost does not fire for another program's dead server
  interval: 1m
  input_series:
  - {series: 'up{job="k3s", instance="k", role="server"}', values: 1x4 0x5}
  promql_expr_test:
  - {expr: *pages, eval_time: 10m, exp_samples: []}

- name: NomadNoLeader fires when the servers answer, but elect no leader
  interval: 1m
  input_series:
  - {series: 'up{job="nomad", instance="a"}', values: 1x10}
  - {series: 'up{job="nomad", instance="b"}', values: 1x10}
  - {series: 'up{job="nomad", instance="c"}', values: 1x10}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="a"}', values: 7x10}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="b"}', values: 7x10}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="c"}', values: 7x10}
  - {series: 'nomad_raft_leader_lastContact_count{job="nomad", instance="a"}', values: 0+250x4 1000 stale}
  promql_expr_test:
  - expr: *pages
    eval_time: 8m
    exp_samples:
    - {labels: '{alertname="NomadNoLeader", scrape_job="nomad"}', value: 1}

- name: NomadNoLeader does not fire when the leader dies, and another server takes over
  interval: 1m
  input_series:
  - {series: 'up{job="nomad", instance="a"}', values: 1x4 0x5}
  - {series: 'up{job="nomad", instance="b"}', values: 1x10}
  - {series: 'up{job="nomad", instance="c"}', values: 1x10}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="a"}', values: 7x4 stale}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="b"}', values: 7x10}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="c"}', values: 7x10}
  - {series: 'nomad_raft_leader_lastContact_count{job="nomad", instance="a"}', values: 0+250x4 stale}
  - {series: 'nomad_raft_leader_lastContact_count{job="nomad", instance="b"}', values: _x5 0+250x5}
  promql_expr_test:
  - expr: &any_page present_over_time(ALERTS{alertstate="firing", severity="critical"}[10m])
    eval_time: 10m
    exp_samples: []

- name: NomadTwoLeaders fires for two leaders in one scrape job
  interval: 1m
  input_series:
  - {series: 'up{job="nomad", instance="a"}', values: 1x10}
  - {series: 'up{job="nomad", instance="b"}', values: 1x10}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="a"}', values: 7x10}
  - {series: 'nomad_raft_appliedIndex{job="nomad", instance="b"}', values: 7x10}
  - {series: 'nomad_raft_leader_lastContact_count{job="nomad", instance="a"}', values: 0+250x10}
  - {series: 'nomad_raft_leader_lastContact_count{job="nomad", instance="b"}', values: 0+250x10}
  promql_expr_test:
  - expr: *pages
    eval_time: 5m
    exp_samples:
    - {labels: '{alertname="NomadTwoLeaders", scrape_job="nomad"}', value: 1}

- name: NomadTwoLeaders does not fire for two clusters without labels, each in its own scrape job
  interval: 1m
  input_series:
  - {series: 'up{job="prod", instance="a"}', values: 1x10}
  - {series: 'up{job="staging", instance="x"}', values: 1x10}
  - {series: 'nomad_raft_appliedIndex{job="prod", instance="a"}', values: 7x10}
  - {series: 'nomad_raft_appliedIndex{job="staging", instance="x"}', values: 7x10}
  - {series: 'nomad_raft_leader_lastContact_count{job="prod", instance="a"}', values: 0+250x10}
  - {series: 'nomad_raft_leader_lastContact_count{job="staging", instance="x"}', values: 0+250x10}
  promql_expr_test:
  - {expr: *any_page, eval_time: 10m, exp_samples: []}

- name: NomadManyClientsDown fires when one client dies and one leaves service discovery, in a job of their own
  interval: 1m
  input_series:
  - {series: 'up{job="servers", instance="a"}', values: 1x10}
  - {series: 'nomad_raft_appliedIndex{job="servers", instance="a"}', values: 7x10}
  - {series: 'nomad_raft_leader_lastContact_count{job="servers", instance="a"}', values: 0+250x10}
  - {series: 'up{job="clients", instance="c1"}', values: 1x4 0x5}
  - {series: 'up{job="clients", instance="c2"}', values: 1x4 stale}
  - {series: 'nomad_client_allocations_running{job="clients", instance="c1"}', values: 3x4 stale}
  - {series: 'nomad_client_allocations_running{job="clients", instance="c2"}', values: 3x4 stale}
  promql_expr_test:
  - expr: *pages
    eval_time: 10m
    exp_samples:
    - {labels: '{alertname="NomadManyClientsDown", scrape_job="servers"}', value: 1}

- name: NomadManyClientsDown does not fire if those clients were drained
  interval: 1m
  input_series:
  - {series: 'up{job="clients", instance="c1"}', values: 1x4 0x5}
  - {series: 'up{job="clients", instance="c2"}', values: 1x4 stale}
  - series: 'nomad_client_allocations_running{job="clients", instance="c1", node_scheduling_eligibility="ineligible"}'
    values: 0x4 stale
  - series: 'nomad_client_allocations_running{job="clients", instance="c2", node_scheduling_eligibility="ineligible"}'
    values: 0x4 stale
  promql_expr_test:
  - {expr: *any_page, eval_time: 10m, exp_samples: []}
