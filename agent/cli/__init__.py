"""Nomad-compatible commands for a running agent, one module for each command group.

Nothing is imported here, so that the root command can list these without loading them.
"""

COMMANDS: dict[str, str] = {
    "acl": "agent.cli.acl_commands:acl",
    "agent-info": "agent.cli.agent_info:agent_info",
    "alloc": "agent.cli.alloc_commands:alloc",
    "config": "agent.cli.config_commands:config",
    "deployment": "agent.cli.deployment_commands:deployment",
    "eval": "agent.cli.eval_commands:evaluation",
    "job": "agent.cli.job_commands:job",
    "login": "agent.cli.login:login",
    "monitor": "agent.cli.agent_log:monitor",
    "namespace": "agent.cli.name_commands:namespace",
    "node": "agent.cli.node_commands:node",
    "operator": "agent.cli.operator_commands:operator",
    "server": "agent.cli.server_commands:server",
    "service": "agent.cli.name_commands:service",
    "status": "agent.cli.job_status:status",
    "system": "agent.cli.system_commands:system",
    "tls": "agent.cli.tls_commands:tls",
    "var": "agent.cli.var_commands:var",
    "version": "agent.cli.version:version",
}
"""The import path of each command: "module:attribute"."""

SUMMARIES: dict[str, str] = {
    "acl": "Manage tokens, policies, roles and logins.",
    "agent-info": "Show an agent's configuration and statistics.",
    "alloc": "Show allocations, their files and logs; restart or stop them.",
    "config": "Check an agent's configuration.",
    "deployment": "Show, promote, pause and fail deployments.",
    "eval": "Show evaluations.",
    "job": "Run, stop and show jobs.",
    "login": "Get a token by logging in.",
    "monitor": "Follow an agent's log.",
    "namespace": "List, create and remove namespaces.",
    "node": "Show and drain clients, or make them ineligible for new work.",
    "operator": "Manage Raft, autopilot, schedulers, keys and snapshots.",
    "server": "Show servers; join or remove them.",
    "service": "Show registered services.",
    "status": "List all jobs, or show one.",
    "system": "Run garbage collection.",
    "tls": "Create certificates for the tls block.",
    "var": "Write and read encrypted variables.",
    "version": "Show the version.",
}
"""The help text of each command, so that listing them loads no module."""

SHORTHANDS: dict[str, str] = {
    "fs": "agent.cli.alloc_files:fs",
    "init": "agent.cli.job_file:init",
    "inspect": "agent.cli.job_commands:inspect",
    "logs": "agent.cli.alloc_files:logs",
    "plan": "agent.cli.job_plan:plan",
    "run": "agent.cli.job_commands:run",
    "stop": "agent.cli.job_commands:stop",
    "validate": "agent.cli.job_file:validate",
}
"""Nomad's older names of commands. They work, but are not listed."""
