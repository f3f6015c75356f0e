"""Filters a message of Nomad, so that it can be shown without a token. Pure.

A message can have a URL with a password, a rendered value, or an ID. So only ordinary words and the job's own names
pass. Everything else becomes a gap.
"""

import re
from collections.abc import Collection

LETTERS_MAX = 110
"""The length of `plain_words`."""
QUOTE_LETTERS_MAX = 160
FIRST_LINE_LETTERS = 88
"""A lock screen shows 90 letters. A wrapping error stays only if the root still fits."""
GAP = "\N{HORIZONTAL ELLIPSIS}"

_READ_MAX = 2_000
_WORDS_LEAST = 2
_GAP = "..."
_GAPS = re.compile(r"\.\.\.(?:[:,]? \.\.\.)+")
_QUOTED = re.compile(r""""(?:[^"\\]|\\.)*"?|`[^`]*`?|(?<!\w)'[^']*'?|\[[^\]]*\]|<[^>]*>|\{.*\}""", re.DOTALL)
_WORD = re.compile(r"[A-Za-z][a-z]{0,15}(?:-[a-z]{1,10}|'t)?|[A-Z]{2,5}|[345]\d\d|x509|i/o")
_BEFORE_SECRET = re.compile(r"(?i)pass\w*|token|secret|key|bearer|basic|credentials?|value")

_PROSE = (
    r"(?:access|authentication failed|bad|block|cannot|context|could|does|error|exists|expired|failed|file|for|from|has|in|invalid|is (?:not|"
    r"expired|invalid|required)|missing|must|no|not|of|or|permission|rpc|to|unable|unexpected|was not)(?![^\s:;,])"
)
"""How a sentence goes on after a word such as "token", if no value follows."""
_LABEL = r"(?:pass(?:word|wd|phrase)?|pwd|token|secret|key|credentials?|authorization|value|pin)s?"
_VALUE = re.compile(
    rf"((?:{_LABEL}:|(?<![\w/.-])(?:{_LABEL}|bearer|basic(?! auth)|iterate over|can't use|environment variable:))"
    rf"\s+(?![\s\"`]|{_PROSE}|(?:Get|Put|Post) \")|(?<=\w)(?<!code)(?<!desc)\s?=\s*(?![\s\"]))"
    rf"(?:{_LABEL}: |(?!: ).)+",
    re.IGNORECASE | re.DOTALL,
)
"""A label or an equals sign, and its value. The value can have spaces, so it takes the rest of the clause."""
_CREDENTIAL = (
    r"(?:pass(?:word|wd|phrase)?|pwd|token|secret|(?:api|access|private|secret)[_-]?key|credentials?|authorization)"
)
_LABELLED_VALUE = re.compile(
    rf"((?:{_CREDENTIAL}\"?(?: ?=|:(?= |\"))|\bbearer )\s*(?!\s|{_PROSE}|(?:Get|Put|Post) \"|\{{\{{|\$\{{))"
    rf"(?:[^\s\"']{{0,64}}?(?:{_LABEL}|bearer|basic)(?::|\s?=)?\s+(?!\s|{_PROSE})){{0,8}}"
    r"(?:\"[^\"]*\"?|'[^']*'?|`[^`]*`?|[^\s\"]*[^\s\":,;])",
    re.IGNORECASE,
)
"""Only a label that names a secret, and only the word that follows it. If that word is a label too, its value goes with it."""
_PRIVATE_KEY = re.compile(r"-----BEGIN.*", re.DOTALL)
_URL = re.compile(r"(?<![\w+])[\w+]+://(?:[^\s\"`]*[^\s\"`:,;])?")
_NESTED = re.compile(r'(?:\{"message":|(?<=caused ))"((?:[^"\\]|\\.)*)"\}?')
"""Docker and runc put a whole error into quotes."""
_BOILERPLATE = re.compile(
    r"rpc error: (?:code = \w+ desc = )?|API error \(\d+\): |Error response from daemon: |failed to setup alloc: "
    r"|pre-?(?:run|start) hook \"\w+\" failed: |\d+ errors? occurred:\s+\* |^volumes: |: unknown$"
    r"|Error making API request\.\s+(?:Namespace: \S+\s+)?URL: \w+ \S+\s+Code: \d+\. (?:Errors:\s+\* |Raw Message:\s+)"
    r"|plugin type=\"[\w-]+\" (?:name=\"[\w-]+\" )?failed \(add\): |\(dynamic\): |template: :[\d:]+ "
    r"|^Failed to start container \w+: |^failed to launch command with executor: |^Template failed: (?=[a-z.]+\()"
    r"|\b(?:Get|Head|Put|Post) \"[^\"\\]*\": |(?<=\n\t)\* "
)
_COMMAND_LINE = re.compile(r'failed to start command path="[^"]*" --- args=\[.*\]: (?=fork/exec )', re.DOTALL)
"""The error that follows names the program again."""
_SPACED_COMMAND = re.compile(r'exec: "([^"\s]+\s[^"]*)": (?:stat \1: )?')
"""The filter removes such a command, but its spaces are the likely fault: they belong in `args`."""
_SPACED_FILE = re.compile(r"\b(?:file (?=/)\S+(?: \S+)+?(?= not found)|fork/exec \S*[^\s:](?: [^:]+)(?=: ))")
"""Such a command is one value. Its last word must not read as the file that is missing."""
_SYSTEM_ERROR = re.compile(
    r"no such file or directory|exec format error|no space left on device|read-only file system|is a directory"
    r"|not a directory|too many open files|address already in use|operation not permitted|permission denied",
    re.IGNORECASE,
)
_AFTER_SYSTEM_ERROR = re.compile(
    rf"(?<=: )({_SYSTEM_ERROR.pattern})(?!(?<=in use) port \d{{1,5}}$)(?=[^:,;]|$).*", re.IGNORECASE | re.DOTALL
)
"""Nothing follows such an error, except the port that is in use, or the rest of a value or of another message."""
_TEMPLATE_LINE = re.compile(r"\b(parse|execute): template: :(\d{1,5})(?::\d+)?: ")
_SEVERAL_ERRORS = re.compile(r"(?:[2-9]|\d\d+) errors occurred:\s+\* failed")
_HOST_AND_PORT = r"(?:[\d.]{7,15}|\[[\da-f:]{2,39}\])?:(?P<port>\d{1,5})"
_BIND_ERRORS = (
    re.compile(rf"\blisten (?:tcp|udp)[46]? {_HOST_AND_PORT}: bind(?=: )"),
    re.compile(rf"\bBind for {_HOST_AND_PORT} failed(?=: )"),
    re.compile(rf"\bfailed to bind (?:host )?port (?:for )?{_HOST_AND_PORT}(?::[\d.:]{{1,21}})?/(?:tcp|udp)(?=: )"),
)
"""How Go and Docker report an address that they cannot bind. Only its port passes."""
_CANNOT_BIND = "cannot bind port"
_TOKEN = re.compile(rf"(?P<quoted>{_QUOTED.pattern})|(?P<space>\s+)|[^\s\"`\[<{{]+|.", re.DOTALL)
_PUNCTUATED = re.compile(r"(\(?)(.*?)([).,:;?]{0,3})", re.DOTALL)
_DEPENDENCY = re.compile(r"((?:vault|kv|nomad|health|catalog)(?:\.[a-z]{1,10}){1,2})\(([^@|?)]*)\S*?\)?([:,]?)")
_TERM = re.compile(
    r"(?:No|[A-Z][a-z]{2,11}){2,4}|[a-z]{2,10}_[a-z]{2,10}|\$PATH|[a-z]+/(?:amd|arm)64|IPv[46]|S3|fork/exec|[Ii]nput/output|="
)
"""Technical words, such as AccessDenied and port_map."""
_UNSPEAKABLE = re.compile(r"[b-df-hj-np-tv-xz]{6}")
_BEFORE_NUMBER = frozenset({"status", "code", "line", "port", "signal"})
_BEFORE_BUILT_IN = frozenset({"plugin", "function"})
_REPEATED_GAPS = re.compile(rf"\(?{GAP}\)?(?:[,;]? ?\(?{GAP}\)?)+|\({GAP}\)(?<!\w\({GAP}\))")
_WRAPPING = re.compile(r"(?i)\b(?:failed|error|unable|could not|cannot|executing)\b")
_WRAPPING_WORDS_MAX = 3


def quote(message: str, names: Collection[str] = ()) -> str:
    """Return the error in *message* without any value, or "" if no word is left. *names* are the job's own names."""
    text = _NESTED.sub(_unescaped, message[:_READ_MAX].strip())
    is_list = _SEVERAL_ERRORS.match(text) is not None
    text = _SPACED_COMMAND.sub("exec of a command with spaces in its name: ", _COMMAND_LINE.sub("", text))
    text = _SPACED_FILE.sub("command with spaces in its name", text)
    text = _TEMPLATE_LINE.sub(r"\1: line \2: ", text)
    text = _without_values(_BOILERPLATE.sub("", text if is_list else _AFTER_SYSTEM_ERROR.sub(r"\1", text)))
    for bind_error in _BIND_ERRORS:
        text = bind_error.sub(rf"{_CANNOT_BIND} \g<port>", text)
    text = _REPEATED_GAPS.sub(GAP, _filtered(text, names))
    clauses = [clause.strip(" .,;:") for clause in text.split(": ")]
    if not _is_about_masked_file(clauses):
        clauses = list(dict.fromkeys(clause for clause in clauses if re.search(r"\w", clause)))
    # The first error of a list names the subject of the others.
    text = ": ".join(clauses if is_list else _around_root(clauses))
    if len(text) > QUOTE_LETTERS_MAX:
        text = f"{text[: QUOTE_LETTERS_MAX - 1].rpartition(' ')[0]} {GAP}"
    return text


def _is_about_masked_file(clauses: list[str]) -> bool:
    """Return whether *clauses* read "PROGRAM: FILE: ERROR". Without its gap, the error would be about the program."""
    match clauses:
        case [program, file, error] if file == GAP and _SYSTEM_ERROR.fullmatch(error):
            return " " not in program and re.search(r"\w", program) is not None
    return False


def _unescaped(nested: re.Match[str]) -> str:
    return re.sub(r'\\(["\\])', r"\1", nested[1])


def _without_values(text: str) -> str:
    """Remove the values that look like ordinary words. Text in quotes is left to the caller."""
    text = _URL.sub(GAP, _PRIVATE_KEY.sub(GAP, text))
    # The quoted parts are masked, so that no value begins or ends inside of one.
    masked = _QUOTED.sub(lambda found: '"' * len(found[0]), text)
    for value in reversed(list(_VALUE.finditer(masked))):
        text = f"{text[: value.end(1)]}{GAP}{text[value.end() :]}"
    return text


def without_labelled_values(text: str) -> str:
    """Return *text* without private keys, and without the values after labels such as "password"."""
    return _LABELLED_VALUE.sub(rf"\1{GAP}", _PRIVATE_KEY.sub(GAP, text))


def is_ordinary(word: str) -> bool:
    """Return whether *word* reads as a word, and not as a value."""
    return bool(_WORD.fullmatch(word) or _TERM.fullmatch(word)) and not _UNSPEAKABLE.search(word)


def _filtered(text: str, names: Collection[str]) -> str:
    parts = []
    previous = ""
    for token in _TOKEN.finditer(text):
        if token["space"]:
            parts.append(" ")
            continue
        parts.append(_quoted_part(token[0], previous, names) if token["quoted"] else _word(token[0], previous, names))
        previous = token[0].lower()
    return "".join(parts)


def _quoted_part(token: str, previous: str, names: Collection[str]) -> str:
    content = token[1:-1]
    is_built_in = previous in _BEFORE_BUILT_IN and _WORD.fullmatch(content)
    return content if content and (content in names or is_built_in) else GAP


def _word(token: str, previous: str, names: Collection[str]) -> str:
    if dependency := _DEPENDENCY.fullmatch(token):
        function, path, punctuation = dependency.groups()
        return f"{function}({path if path in names else GAP}){punctuation}"
    parts = _PUNCTUATED.fullmatch(token)
    assert parts is not None
    opening, word, punctuation = parts.groups()
    is_number = previous.rstrip(":") in _BEFORE_NUMBER and re.fullmatch(r"\d{1,5}", word)
    if not word or word in names or is_ordinary(word) or is_number:
        return token
    program = word.rpartition("/")[2]
    if previous == "fork/exec" and word.startswith("/") and program and program in names:
        # The driver has looked the command up. The job file names the program, but not its directory.
        return f"{opening}{GAP}/{program}{punctuation}"
    return f"{opening}{GAP}{punctuation}"


def _around_root(clauses: list[str]) -> list[str]:
    """Return the root of a Go error, after as many wrapping errors as fit. The outermost one names the subject."""
    start = 0
    while start < len(clauses) - 1 and _is_wrapping(clauses[start]):
        start += 1
    kept = list(range(start, len(clauses)))
    for place in (0, *range(start - 1, 0, -1)) if start else ():
        if len(": ".join(clauses[each] for each in (place, *kept))) <= FIRST_LINE_LETTERS:
            kept.append(place)
        elif place:
            break
    return [clauses[place] for place in sorted(kept)]


def _is_wrapping(clause: str) -> bool:
    if clause == "Missing":
        return False  # The list of dependencies that follows is no error by itself.
    if clause.startswith(_CANNOT_BIND):
        return False  # The error that follows does not name the port.
    return _WRAPPING.search(clause) is not None or len(clause.split()) <= _WRAPPING_WORDS_MAX


def plain_words(message: str, names: Collection[str] = ()) -> str:
    """Return the end of *message* without *names*, so that it is equal for all jobs; "" if too little is left.

    The result identifies a shared incident, and is stored.
    """
    words = []
    previous = ""
    for token in _QUOTED.sub(_GAP, _without_values(message[:_READ_MAX])).split():
        word = token.strip("().,:;")
        is_plain = _WORD.fullmatch(word) and word not in names and not _BEFORE_SECRET.fullmatch(previous)
        punctuation = token[-1] if token[-1] in ":," else ""
        words.append((word if is_plain else _GAP) + punctuation)
        previous = word
    text = _GAPS.sub(_GAP, " ".join(words)).rstrip(".:, ")
    while len(text) > LETTERS_MAX and ": " in text:
        text = text.partition(": ")[2]
    if len(text) > LETTERS_MAX:
        text = text[:LETTERS_MAX].rpartition(" ")[0]
    text = text.strip(".:, ")
    return text.replace(_GAP, GAP) if len(text.replace(_GAP, "").split()) >= _WORDS_LEAST else ""
