"""Access control: RPCs and Raft commands for tokens, policies and roles.

Recorded on Nomad 2.0.5 with ACLs. RPCs that the recording does not have are taken from Nomad's source.
"""

from telemetry.catalogue.metric import Absent, server_event, server_timer

WORDS = {
    "ACL.Bootstrap": "bootstrap", "ACL.Login": "login", "ACL.WhoAmI": "whoami",
    "ACL.OIDCAuthURL": "oidc_auth_url", "ACL.OIDCCompleteAuth": "oidc_complete_auth",
    "ACL.GetPolicy": "get_policy", "ACL.GetRole": "get_role_id", "ACL.GetRoleByName": "get_role_name",
    "ACL.GetToken": "get_token", "ACL.GetAuthMethod": "get_auth_method_name", "ACL.GetBindingRule": "get_binding_rule",
    "ACL.ListPolicies": "list_policies", "ACL.ListRoles": "list_roles", "ACL.ListTokens": "list_tokens",
    "ACL.ListAuthMethods": "list_auth_methods", "ACL.ListBindingRules": "list_binding_rules",
    "ACL.UpsertPolicies": "upsert_policies", "ACL.UpsertRoles": "upsert_roles", "ACL.UpsertTokens": "upsert_tokens",
    "ACL.UpsertAuthMethods": "upsert_auth_methods", "ACL.UpsertBindingRules": "upsert_binding_rules",
    "ACL.DeletePolicies": "delete_policies", "ACL.DeleteRoles": "delete_roles", "ACL.DeleteTokens": "delete_tokens",
    "ACL.DeleteAuthMethods": "delete_auth_methods_by_name", "ACL.DeleteBindingRules": "delete_binding_rules",
}  # fmt: skip
"""Maps each RPC to its part of the metric name in `CALLS`."""
APPLY_WORDS = {
    "put acl_policy": "policy_upsert",
    "put acl_bootstrap": "token_bootstrap",
    "put acl_token": "token_upsert",
}
"""Maps each Raft command to its part of the metric name in `APPLY`."""
_FOR_CLIENTS = ("get_policies", "get_roles_id", "resolve_token")

CALLS = server_timer(
    "nomad_nomad_acl_{}",
    "Time this server took to handle the ACL RPC in the metric's name. Outrider's clients call only "
    f"`whoami`, so only Nomad exports {', '.join(f'`{word}`' for word in _FOR_CLIENTS)}.",
    source="nomad/acl_endpoint.go",
    dots=3,
    expansions=tuple(sorted((*WORDS.values(), *_FOR_CLIENTS))),
    unused=_FOR_CLIENTS,
)
APPLY = server_timer(
    "nomad_nomad_fsm_apply_acl_{}",
    "Time to apply a Raft command that changes policies or tokens.",
    source="nomad/fsm.go",
    dots=3,
    expansions=tuple(APPLY_WORDS.values()),
)
INTRODUCTION_VIOLATION_NUM = server_event(
    "nomad_nomad_client_introduction_violation_num",
    "Clients that registered for the first time without an introduction token.",
    source="nomad/node_endpoint.go",
    dots=3,
    absent=Absent.OUTSIDE,
)
