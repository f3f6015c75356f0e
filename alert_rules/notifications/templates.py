"""Generates outrider.tmpl, the notification templates, with the operator's label names.

A Go template takes one argument and returns no value, so templates cannot share variables or escape each other's
output. This module therefore expands upper-case placeholders. `_VARIABLES` apply everywhere. FORMAT, ROOM, FIFTH and
LIMIT apply in the files that are emitted once per format: layout.tmpl, message.tmpl for the typed messages of
`serve`, and jobs.tmpl for alerts that have only a summary and a description.
"""

import re
from importlib.resources import files

from alert_rules.choices.settings import RuleSettings
from alert_rules.model import worse
from alert_rules.notifications.layout import in_markup
from telemetry.alerting.records import EXPIRED, Ending

INCIDENT_IS_OVER = "Every alert of this incident has ended. A job that is down again has its own notification."
HAS_EXPIRED = Ending.EXPIRED.explanation
TEMPLATES_FILE = "outrider.tmpl"
"""The template file's path, relative to alertmanager.yml."""

_LABEL = re.compile(r"(?:Labels\.|%2C)(cluster|region|instance)\b")
_LACKED = "outrider_lacks_"
_SOURCE_COMMENT = re.compile(
    r"(?<=\n)\{\{/\* (?!---- )[^*]*\*/\}\}\n+(?=\{\{ define |\{\{/\* ---- )"  # Between two templates.
    r"|\n *\{\{- /\* [^*]*\*/\}\}(?=\s*\{\{- )"  # Within a template, where the space around it is trimmed.
)
"""Comments that the generated file leaves out. It keeps its header and the headings."""

_LIMITS = {"plain": 12_000, "html": 12_000, "slack": 7_000, "markdown": 3_500, "telegram": 3_500, "ntfy": 3_500}
"""Maximum bytes in a message about jobs, excluding its fixed text.

Opsgenie accepts 15,000 characters, Slack shows 8,000, and Discord, Telegram and ntfy accept 4,096.
"""
_RESERVED = 500
"""Bytes of the limit that are reserved for the "Over" line."""

_SIGNS = {
    "slack": r"outrider\.slack|slack_configs",
    "markdown": r"outrider\.markdown|(discord|msteams|msteamsv2)_configs",
    "telegram": r"outrider\.telegram|telegram_configs",
    "ntfy": r"outrider\.ntfy",
    "html": r"outrider\.(html|telegram)|(email|telegram)_configs",
}
"""A format is written if a file calls it or has a receiver for it. Telegram's templates call those for HTML."""
_PLAIN_INSTEAD = {
    **{f"{name}.title": '{{ template "outrider.title" . }}' for name in _SIGNS},
    **dict.fromkeys(("slack.text", "markdown", "telegram", "ntfy", "html"), '{{ template "outrider.text" . }}'),
    "html.silence_url": '{{ template "outrider.silence_url" . }}',
    "slack.color": "warning",
    "ntfy.priority": "3",
}
"""For the files that `build` does not see. A call to a missing template would lose the notification."""

_IS_EXPIRED = f'(match "{EXPIRED[:-1]}[.]" .Annotations.description)'
_EXPIRY_NOTE = f'(or (and {_IS_EXPIRED} " (expired, not recovered)") "")'
"""What follows the name of an ended alert among alerts that still fire."""

_LEAD = """$lead := index (or .Alerts.Firing .Alerts) 0 }}{{ $rank := "" }}{{ range or .Alerts.Firing .Alerts }}{{ $own := "" }}
{{- if not .Annotations.effect }}
{{- else if eq .Status "firing" }}{{ $own = print (or (and (eq .Annotations.change "over") "1") "2") .Annotations.rank }}
{{- else }}{{ $own = print (or (and (ne .Annotations.ending "RESOLVED") "3") (and (eq .Annotations.change "again") "2") "1") .Annotations.rank }}{{ end }}
{{- if gt $own $rank }}{{ $lead = . }}{{ $rank = $own }}{{ end }}{{ end"""

_IS_ALIKE = """(and .Annotations.job (eq .Labels.alertname $lead.Labels.alertname) (or (and (ne .Status "firing") (eq .Annotations.ending $lead.Annotations.ending))
  (and (eq .Status "firing") (eq (eq .Annotations.change "over") (eq $lead.Annotations.change "over")))))"""

_ALIKE = """$alike := "" }}{{ $titled := stringSlice }}{{ $seen := "" }}{{ $before := "" }}
{{- range or .Alerts.Firing .Alerts }}{{ $key := printf " %x " .Annotations.job }}
  {{- if and _IS_ALIKE (ne $key $before) (or (ge (len $alike) 100) (not (match $key $seen))) }}
    {{- $alike = print $alike "." }}{{ $before = $key }}{{ if le (len $alike) 100 }}{{ $seen = print $seen $key }}{{ end }}
    {{- if eq (len $alike) 1 }}{{ $titled = stringSlice .Annotations.job }}
    {{- else if eq (len $alike) 2 }}{{ $titled = stringSlice (index $titled 0) .Annotations.job }}
    {{- else if eq (len $alike) 3 }}{{ $titled = stringSlice (print (index $titled 0) ", " (index $titled 1)) .Annotations.job }}{{ end }}
  {{- end }}
{{- end""".replace("_IS_ALIKE", _IS_ALIKE)

_LINK = """$link := "" }}{{ $isWhole := false }}{{ $isShared := and .GroupLabels.about (not .GroupLabels.alertname) }}
{{- range or .Alerts.Firing .Alerts }}{{ $speaksForAll := or (not $isShared) .Annotations.shared_url (not .Labels.team) }}
  {{- if and .Annotations.incident_url (or (not $link) (and $speaksForAll (not $isWhole))) }}{{ $isWhole = not (not $speaksForAll) }}
    {{- $link = print (or (and $isShared .Annotations.shared_url) .Annotations.incident_url) "&fired=" (or .Annotations.fired .StartsAt.Unix) }}
  {{- end }}
{{- end"""

_VARIABLES = {
    # True if the alerts have the fields of a typed message.
    "TYPED": "(index (or .Alerts.Firing .Alerts) 0).Annotations.effect",
    # $lead: the alert with which a typed message begins. That is the highest-ranking one that is still down, or that has
    # ended without a recovery, or whose fault has returned.
    "LEAD": _LEAD,
    # True for an alert about a job that is in the same state as $lead.
    "IS_ALIKE": _IS_ALIKE,
    # $alike has a dot for each of these jobs. $titled has the names of the first three, split before the last one.
    "ALIKE": _ALIKE,
    # $link: the incident's page. Incident numbers repeat, so it has the time at which the alert fired. The link of a
    # team's alert shows only that team's jobs, so a shared incident prefers another one.
    "LINK": _LINK,
    # $severity: the highest among the firing alerts, or among all if none fires.
    "SEVERITY": """$severity := .CommonLabels.severity }}{{ if not $severity }}{{ range or .Alerts.Firing .Alerts }}
{{- if or (eq .Labels.severity "critical") (not (eq $severity "critical" "warning")) }}{{ $severity = .Labels.severity }}{{ end }}{{ end }}{{ end""",
    # $isOneJob: true if the alerts are about one job. Also true for a shared incident, because one silence can match
    # it.
    "ONE_JOB": """$isOneJob := true }}{{ $one := (index (or .Alerts.Firing .Alerts) 0).Labels }}{{ range or .Alerts.Firing .Alerts }}
{{- if not $isOneJob }}{{ else if or (ne .Labels.exported_job $one.exported_job) (and $one.exported_job (ne .Labels.namespace $one.namespace)) }}{{ $isOneJob = false }}{{ end }}{{ end }}
{{- if and .GroupLabels.about (not .GroupLabels.alertname) }}{{ $isOneJob = true }}{{ end""",
    # True for a shared incident. Its messages never report a job as recovered, because the job may be down again under
    # a separate notification.
    "SHARED": "(and .GroupLabels.about (not .GroupLabels.alertname))",
    "TITLE": "(index (or .Alerts.Firing .Alerts) 0).Annotations.title",
    "IS_OVER": f'"{INCIDENT_IS_OVER}"',
    # $isExpired: nothing fires, and at least one alert may have ended without a recovery.
    "EXPIRY": f"""$isExpired := false }}}}{{{{ if not .Alerts.Firing }}}}{{{{ range .Alerts }}}}
{{{{- if or {_IS_EXPIRED} .Annotations.{worse.ANNOTATION} (and .Annotations.effect (ne .Annotations.ending "RESOLVED")) }}}}{{{{ $isExpired = true }}}}{{{{ end }}}}{{{{ end }}}}{{{{ end""",
    # The worse fault that also ends an alert on metrics, or "".
    "WORSE": f"(index .Alerts 0).Annotations.{worse.ANNOTATION}",
    "HAS_EXPIRED": f'"{HAS_EXPIRED}"',
    # $began, and for alerts that have ended also $ended and $duration.
    "DURATION": """$began := (index .Alerts 0).StartsAt }}{{ $ended := (index .Alerts 0).EndsAt }}
{{- range .Alerts }}{{ if .StartsAt.Before $began }}{{ $began = .StartsAt }}{{ end }}{{ if .EndsAt.After $ended }}{{ $ended = .EndsAt }}{{ end }}{{ end }}
{{- $duration := ($ended.Sub $began).Round 1000000000""",
    # $shown: the firing alerts, or all alerts if none fires. $jobs counts their jobs, and $groups counts the groups of
    # the first job; each counter is a string of dots. $keys lists the jobs and groups seen so far, in hexadecimal so
    # that `match` finds no special characters. Searching $keys takes quadratic time, so after 100 jobs each alert is
    # compared only with the previous alert. That works because Alertmanager sorts the alerts by their labels.
    "SHOWN": """$shown := or .Alerts.Firing .Alerts }}{{ $first := index $shown 0 }}{{ $keys := " " }}{{ $jobs := "" }}{{ $groups := "" }}{{ $before := "" }}
{{- range $shown }}{{ $job := printf "%x-%x" .Labels.namespace .Labels.exported_job }}
  {{- if eq $job $before }}{{ else if ge (len $jobs) 100 }}{{ $jobs = print $jobs "." }}
  {{- else if not (match (print " " $job " ") $keys) }}{{ $keys = print $keys $job " " }}{{ $jobs = print $jobs "." }}{{ end }}{{ $before = $job }}
  {{- if eq (len $jobs) 1 }}{{ $group := printf "%s-%x" $job .Labels.task_group }}
    {{- if not (match (print " " $group " ") $keys) }}{{ $keys = print $keys $group " " }}{{ $groups = print $groups "." }}{{ end }}
  {{- end }}
{{- end""",
    # $over: up to ten instances whose alerts have ended, without those that fire under another incident number.
    "OVER": """$over := "" }}{{ $count := "" }}{{ range .Alerts.Resolved }}{{ $name := .Labels.instance }}
{{- if lt (len $count) 10 }}{{ range $.Alerts.Firing }}{{ if eq .Labels.instance $name }}{{ $name = "" }}{{ end }}{{ end }}
  {{- if $name }}{{ $over = printf "%s%s%.200s%s" $over (and $over ", ") $name _EXPIRY_NOTE }}{{ end }}
{{- end }}{{ if $name }}{{ $count = print $count "." }}{{ end }}{{ end }}
{{- if gt (len $count) 10 }}{{ $over = print $over " and " (len (slice $count 10)) " more" }}{{ end""".replace(
        "_EXPIRY_NOTE", _EXPIRY_NOTE
    ),
    "EXPIRY_NOTE": _EXPIRY_NOTE,
    # Line breaks, terminal controls, text direction overrides and invisible characters.
    "CONTROL": r'"[\\pC\\x{2028}\\x{2029}]"',
    # Characters that are mark-up in Markdown. Teams evaluates functions in braces.
    "MARKDOWN": r'"[][\\\\`*_~|<>&#{]"',
    # The first 900 characters. A truncated command is removed, because it could name another job.
    "SHORTENED": 'printf "%.900s" | reReplaceAll "^((?:[^`]*`[^`]*`)*[^`]*)`[^`]*$" "${1}..."',
}
_VARIABLE = re.compile(rf"(?<= )({'|'.join(_VARIABLES)})(?=[ )])")


def message_templates(settings: RuleSettings, callers: str | None = None) -> str:
    """Return the content of outrider.tmpl. Labels that the alerts do not have are mapped to an unused name.

    With *callers*, the text of the files that use it, only plain text and the formats that they need are written.
    """

    def called(found: re.Match[str]) -> str:
        ours = found[1]
        return found[0].replace(ours, settings.label_names.get(ours, ours) or _LACKED + ours)

    unused = [name for name, sign in _SIGNS.items() if callers is not None and not re.search(sign, callers)]
    sections = re.split(r"(?=\{\{/\* ---- )", _read(TEMPLATES_FILE))
    text = "".join(each for each in sections if not any(f'define "outrider.{name}.safe"' in each for name in unused))
    text = "\n".join([text, *(_in_format(name, limit) for name, limit in _LIMITS.items() if name not in unused)])
    if missing := [name for name in _PLAIN_INSTEAD if name.partition(".")[0] in unused]:
        text += "\n{{/* ---- Formats that no receiver uses are plain text, so that a call never fails ---- */}}\n\n"
        text += "".join(f'{{{{ define "outrider.{name}" }}}}{_PLAIN_INSTEAD[name]}{{{{ end }}}}\n' for name in missing)
    text = _SOURCE_COMMENT.sub("", text)
    return _LABEL.sub(called, _VARIABLE.sub(lambda found: _VARIABLES[found[1]], text))


def _in_format(name: str, limit: int) -> str:
    body = in_markup(_read("layout.tmpl"), name)
    text = f"{_read('jobs.tmpl')}\n{body}\n{_read('message.tmpl')}"
    text = text.replace("FORMAT", name).replace("FIFTH", str(limit // 5))
    return text.replace("ROOM", str(limit - _RESERVED)).replace("LIMIT", str(limit))


def _read(name: str) -> str:
    return files("alert_rules.notifications").joinpath(name).read_text(encoding="utf-8")
