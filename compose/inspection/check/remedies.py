"""Fits a remedy to the job of `outrider deploy`, whose operator builds, loads and starts nothing by hand; pure."""

import re

_IN_A_JOB = {
    r"^Start (Prometheus|the exporter)\b.*": "See `nomad job status outrider`, then run `outrider deploy`.",
    r"^(Send `outrider serve`|Load generated/|Add Alertmanager under).*": "Run `outrider deploy`.",
    r"^give the exporter a valid token.*": "run `outrider deploy`, which renews the policy and the token",
    r"^Upgrade and restart.*": "Install this version of Outrider, or its image, on the job's clients. Then run `outrider deploy`.",
    r"^Renew the certificate\.": "Renew the certificate, then run `outrider deploy`.",
    r"`outrider build[^`]*`.*": "`outrider deploy`.",
    r"send the exporter SIGHUP": "run `outrider deploy`",
}


def in_a_job(remedy: str) -> str:
    """Return *remedy*, which is written for an operator's own programs, as it applies to the job."""
    for pattern, text in _IN_A_JOB.items():
        remedy = re.sub(pattern, text, remedy)
    return remedy
