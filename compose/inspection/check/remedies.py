"""Adapts remedies to the way in which Outrider was installed; pure."""

import re

_IN_A_JOB = {
    r"^Start (Prometheus\b|`outrider serve`\.).*": "See `nomad job status outrider`, then run `outrider deploy`.",
    r"^(Send `outrider serve`|Load generated/|Add Alertmanager under).*": "Run `outrider deploy`.",
    r"^give `serve` a valid token.*": "run `outrider deploy`, which renews the policy and the token",
    r"^Upgrade and restart.*": "Install this version of Outrider, or its image, on the job's clients. Then run `outrider deploy`.",
    r"^Renew the certificate\.": "Renew the certificate, then run `outrider deploy`.",
    r"`outrider build[^`]*`.*": "`outrider deploy`.",
    r"send `serve` SIGHUP": "run `outrider deploy`",
}


def self_managed(remedy: str) -> str:
    """Add a hint if *remedy* has a plain `outrider build`, which does not update a merged configuration."""
    if "`outrider build`" not in remedy:
        return remedy
    return f"{remedy} If you installed with `build --apply`, repeat that whole command."


def in_a_job(remedy: str) -> str:
    """Rewrite *remedy*, which assumes self-managed programs, for the deployed job."""
    for pattern, text in _IN_A_JOB.items():
        remedy = re.sub(pattern, text, remedy)
    return remedy
