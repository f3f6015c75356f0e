"""The functions that templates may call, so that servers can warn of others before a client fails the task."""

import re
from collections.abc import Iterator

from agent.model.blocks import Template
from agent.model.job import Job

_NAMES = """
    add and base64Decode base64Encode base64URLDecode base64URLEncode byKey byTag contains containsAll containsAny
    containsNone containsNotAll divide env envOrDefault eq explode explodeMap file ge gt hmacSHA256Hex
    html in indent index join js key keyExists keyOrDefault le len loop ls lt maximum md5sum mergeMap
    mergeMapWithOverride minimum modulo multiply mustEnv ne nomadService nomadServices nomadVar nomadVarExists
    nomadVarList nomadVarListSafe not or parseBool parseFloat parseInt parseJSON parseUint parseYAML print printf
    println regexMatch regexReplaceAll replaceAll safeLs safeTree scratch secret secrets service services sha256Hex
    slice split splitToMap sprig_add sprig_append sprig_atoi sprig_b64dec sprig_b64enc sprig_coalesce sprig_contains
    sprig_default sprig_dict sprig_empty sprig_first sprig_get sprig_has sprig_hasKey sprig_hasPrefix sprig_hasSuffix
    sprig_indent sprig_int sprig_join sprig_keys sprig_last sprig_list sprig_lower sprig_nindent sprig_quote
    sprig_repeat sprig_replace sprig_sha256sum sprig_sortAlpha sprig_splitList sprig_squote sprig_ternary sprig_toJson
    sprig_toString sprig_trim sprig_trimAll sprig_trimPrefix sprig_trimSuffix sprig_uniq sprig_upper subtract
    timestamp toJSON toJSONPretty toLower toTitle toUnescapedJSON toUnescapedJSONPretty toUpper toYAML tree trim
    trimPrefix trimSpace trimSuffix urlquery
"""
NAMES = frozenset(_NAMES.split())

SEARCHED_MAX = 128 * 1024
"""How many characters of one job's templates are searched. The search runs on the event loop, where a parser would
be too slow."""

_NAMED_MAX, _NAME_MAX = 5, 40
_KEYWORDS = {"if", "else", "end", "with", "range", "define", "block", "template", "break", "continue", "true", "false", "nil"}  # fmt: skip
_LITERAL = r"""'\\?.'|"(?:[^"\\]|\\.)*+"?|`[^`]*+`?|/\*.*?(?:\*/|\Z)"""
_ACTION = re.compile(rf"\x00((?:{_LITERAL}|[^\x00\x01])*+).?", re.DOTALL)
_WORD = re.compile(rf"{_LITERAL}|[$.\d]\w*|(\w+)", re.DOTALL)


def warnings(job: Job) -> Iterator[str]:
    """Yield a warning for each embedded template that calls an unknown function."""
    left = SEARCHED_MAX
    for group in job.task_groups:
        for task in group.tasks:
            for template in task.templates:
                if (size := len(template.embedded_tmpl)) > left:
                    continue
                left -= size
                if unknown := ", ".join(f'"{name[:_NAME_MAX]}"' for name in _unknown(template)[:_NAMED_MAX]):
                    yield (
                        f'group "{group.name}": task "{task.name}": the task will fail: the template {template.dest_path} '
                        f"calls {unknown}, which this version of Outrider does not have"
                    )


def _unknown(template: Template) -> list[str]:
    text = template.embedded_tmpl.replace(template.left_delim or "{{", "\0").replace(template.right_delim or "}}", "\1")
    return sorted(set(_WORD.findall(" ".join(_ACTION.findall(text)))) - NAMES - _KEYWORDS - {""})
