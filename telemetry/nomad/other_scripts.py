"""Lets the words of scripts other than Latin pass the filter of a task's stderr, but no value in them. Pure."""

import re
import unicodedata

from telemetry.nomad.quoting import GAP

_WORD_LETTERS_MAX = 20
_PHRASE_LETTERS_MAX = 40
"""Chinese, Japanese and Thai put no spaces between words."""
_UNSPACED = ("CJK", "HIRAGANA", "KATAKANA", "IDEOGRAPHIC", "THAI")
_PUNCTUATION = str.maketrans(
    {
        "\N{FULLWIDTH COLON}": ": ",
        "\N{FULLWIDTH COMMA}": ", ",
        "\N{FULLWIDTH EQUALS SIGN}": "=",
        "\N{IDEOGRAPHIC COMMA}": ", ",
        "\N{IDEOGRAPHIC FULL STOP}": ". ",
    }
)
_QUOTED = re.compile(
    r"«[^»]*»?|[„“][^“”]*[“”]?|\N{LEFT SINGLE QUOTATION MARK}[^\N{RIGHT SINGLE QUOTATION MARK}]*.?|「[^」]*」?|『[^』]*』?"
)
_LABEL = re.compile(
    r"\b(?:парол|ключ|токен|секрет|κωδικ|κλειδ)|密码|密碼|口令|密钥|密鑰|令牌|パスワード|トークン|秘密|鍵|비밀|암호|토큰"
    r"|סיסמ|מפתח|مرور|مفتاح|رمز|पासवर्ड|รหัส",
    re.IGNORECASE,
)
"""The stems of "password", "key", "token" and "secret"."""
_REST_OF_LABEL = re.compile(r"\w{0,3}(?!\w)")


def without_foreign_values(line: str) -> str:
    """Return *line* without the text in other kinds of quotes, and without all that follows a label of a secret."""
    text = _QUOTED.sub(GAP, line.translate(_PUNCTUATION))
    label = _LABEL.search(text)
    if label is None:
        return text
    rest = _REST_OF_LABEL.match(text, label.end())
    end = rest.end() if rest else label.end()
    return f"{text[:end]} {GAP}" if text[end:].strip(" .") else text


def foreign_words(line: str) -> set[str]:
    """Return the ordinary words of other scripts in *line*. A word with a digit or a Latin letter can be a value."""
    words = (token.strip("().,:;?") for token in line.split())
    return {word for word in words if word and not word.isascii() and _is_ordinary(word)}


def _is_ordinary(word: str) -> bool:
    if any(unicodedata.category(letter)[0] not in "LM" for letter in word):
        return False
    names = [unicodedata.name(letter, "LATIN") for letter in word]
    if any("LATIN" in name for name in names):
        return False
    if all(name.startswith(_UNSPACED) for name in names):
        return len(word) <= _PHRASE_LETTERS_MAX
    is_one_script = len({name.split()[0] for name in names}) == 1
    has_plain_case = word.isupper() or word[1:] == word[1:].lower()
    return is_one_script and has_plain_case and len(word) <= _WORD_LETTERS_MAX
