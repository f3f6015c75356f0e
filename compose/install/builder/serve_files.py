"""What `outrider build` writes for `outrider serve`: the ACL policy and the systemd unit."""

from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

from alert_rules.choices.receivers import Webhook
from compose.api_access import prometheus_token_files
from compose.install.builder.file_access import closed_to_prometheus
from compose.settings.file import Settings
from compose.settings.serve import ServeSettings, is_loopback
from compose.settings.topology import credential_name, read_consuls
from compose.settings.yaml_reader import read_sections
from telemetry.nomad.source import Source
from telemetry.watching.state.sources import ConsulSettings

POLICY_NAME = "outrider"
POLICY_FILE = "policy.hcl"
UNIT_FILE = "outrider-serve.service"

_UNIT = """\
# Runs `outrider serve`. Written by `outrider build`; change it with `systemctl edit outrider-serve`. As root:
#   install -D -m 0644 outrider.yaml /etc/outrider/outrider.yaml
#   install -m 0644 generated/outrider-serve.service /etc/systemd/system/
#   systemctl enable --now outrider-serve
# The program must be outside /home and /root: `pipx install --global` (pipx 1.5 or newer), or a venv in /opt/outrider.
[Unit]
Description=Outrider serve: alerts, discovery and runbooks for Nomad
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
Environment=PATH=/opt/outrider/bin:/usr/local/bin:/usr/bin:/bin
{credentials}ExecStart=/usr/bin/env outrider serve -f /etc/outrider/outrider.yaml{options}
ExecReload=/bin/kill -HUP $MAINPID
Restart=always
RestartSec=2s

DynamicUser=yes
StateDirectory=outrider-serve
CapabilityBoundingSet=
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=yes
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
LockPersonality=yes
MemoryDenyWriteExecute=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
UMask=0077

[Install]
WantedBy=multi-user.target
"""
_POLICY_HEAD = """\
# The rights that `outrider serve`, `configure`, `check` and `top` need.{reads_only}
#   nomad acl policy apply outrider policy.hcl
#   nomad acl token create -name outrider -policy outrider -global > nomad-token
"""
_LOGS = '\n  # For serve.history.logs in outrider.yaml.\n  capabilities = ["read-logs"]\n'
_NAMESPACES = """\
namespace "*" {{
  policy = "read"
{logs}
  # Paths and times, without values: an incident can then name the variable that was changed.
  variables {{
    path "*" {{
      capabilities = ["list"]
    }}
  }}
}}
"""
_CREDENTIALS = (
    "# systemd copies these files as root when the service starts. outrider-renew.path follows their changes.\n"
)
_WATCH = """\
# Restarts `outrider serve` when a token or a certificate is renewed. Written by `outrider build`. As root:
#   install -m 0644 generated/outrider-renew.path generated/outrider-renew.service /etc/systemd/system/
#   systemctl enable --now outrider-renew.path
[Path]
{paths}
[Install]
WantedBy=multi-user.target
"""
_RENEW = """\
# Started by outrider-renew.path. Written by `outrider build`.
[Service]
Type=oneshot
# A certificate and its key are written one after the other.
ExecStart=/usr/bin/env sleep 5
ExecStart=/usr/bin/env systemctl try-restart outrider-serve
"""
_TEST_JOB = """
# The test job: `outrider serve` may run and stop any job in this namespace, and in no other. Create the namespace first:
#   nomad namespace apply {namespace}
namespace "{namespace}" {{
  policy       = "read"
  capabilities = ["submit-job"{more}]

  variables {{
    path "*" {{
      capabilities = ["list"]
    }}
  }}
}}
"""


def policy_text(serve: ServeSettings | None = None) -> str:
    """Return the ACL policy that all commands need. It allows logs and the test job only if *serve* uses them."""
    keeps_logs = serve is not None and (serve.history.logs or serve.quotes_stderr)
    test_job = serve.test_job if serve else None
    rules = dict.fromkeys(each.policy for each in Source if each.policy not in {"none", Source.JOBS.policy})
    text = _POLICY_HEAD.format(reads_only="" if test_job else " None of them can change anything.")
    text += "".join(rule.replace("{ ", "{\n  ").replace(" }", "\n}") + "\n\n" for rule in rules)
    text += _NAMESPACES.format(logs=_LOGS if keeps_logs else "")
    if test_job is None:
        return text
    # Nomad applies only the closest match, so this block repeats the rights of `namespace "*"`.
    return text + _TEST_JOB.format(namespace=test_job.namespace, more=', "read-logs"' if keeps_logs else "")


def serve_files(settings: Settings) -> dict[str, str]:
    """Return the files by name: the policy, and the unit if the settings have `serve`."""
    unit = _units(settings.serve, settings) if settings.serve else {}
    return {POLICY_FILE: policy_text(settings.serve), **unit}


def _units(serve: ServeSettings, settings: Settings) -> dict[str, str]:
    """Return the units by name. Secrets use systemd credentials, because the service user cannot read private files."""
    given, options = _nomad_credentials(settings)
    consuls = read_consuls(read_sections(settings.source, "outrider.yaml")).values() if settings.source else ()
    named = (consul for consul in consuls if isinstance(consul, ConsulSettings))
    given |= {credential_name(path): path for consul in named for path in consul.access.files.values()}
    given |= {credential_name(path): path for path in (*(serve.tls or ()), serve.ca_file, serve.password_file) if path}
    logins = (settings.alertmanager_login, settings.login)
    given |= {credential_name(path): path for login in logins for path in login.files.values()}
    lines = "".join(f"LoadCredential={option}:{_unit_path(path)}\n" for option, path in given.items())
    unit = {UNIT_FILE: _UNIT.format(credentials=_CREDENTIALS + lines if lines else "", options=options)}
    watch = _WATCH.format(paths="".join(f"PathChanged={_unit_path(path)}\n" for path in given.values()))
    return unit | ({"outrider-renew.path": watch, "outrider-renew.service": _RENEW} if given else {})


def _nomad_credentials(settings: Settings) -> tuple[dict[str, str], str]:
    """Return the files for reading Nomad by the name of their credential, and the options that name them."""
    description = settings.description
    given = {}
    for region in description.regions:
        access = description.access_of(region)
        paths = {
            "token-file": settings.token_file_of(region),
            "ca-cert": access.ca_file,
            "client-cert": access.cert_file,
            "client-key": access.key_file,
        }
        for option, path in paths.items():
            if path:
                given[credential_name(path) if description.has_separate_credentials else option] = path
    if description.has_separate_credentials:
        return given, ""
    return given, "".join(f" --{option} ${{CREDENTIALS_DIRECTORY}}/{option}" for option in given)


def _unit_path(path: str) -> str:
    """Return *path* in a form that is safe in a unit file: absolute, on one line, and with `%` escaped."""
    text = "".join(letter if letter.isprintable() and letter != "\\" else "?" for letter in path)
    return str(Path("/etc/outrider", text)).replace("%", "%%")


def build_warnings(settings: Settings) -> Iterator[str]:
    """Yield a sentence for each token file that Prometheus probably cannot use, and for links that nobody can open."""
    for path, problem in prometheus_token_files(settings.description).items():
        if problem:
            yield (
                f"Prometheus cannot use {path}: {problem}; save only the token in the file, as UTF-8 without a byte "
                "order mark"
            )
        elif closed := closed_to_prometheus(Path(path)):
            yield (
                f"Prometheus probably cannot read {path}: {closed}. Make the file readable by Prometheus's user or"
                " group. Alternatively, name the token file only in serve.token_file, because Prometheus does not need"
                " a token to scrape Nomad"
            )
    links = settings.rules.links
    if links.runbook_takes_labels and is_loopback(urlsplit(links.runbook_base_url).hostname or ""):
        channels = (receiver.channel for receiver in settings.rules.receivers)
        if not all(isinstance(each, Webhook) for each in channels):
            yield (
                f"the runbook links point to {links.runbook_base_url}, an address that works only on this"
                " machine. Set serve.address or serve.url to an address that people can reach"
            )
