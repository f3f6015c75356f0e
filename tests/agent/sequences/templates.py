"""Makes templates over variables and services from a grammar whose types Go accepts. Pure."""

import json
import re

ITEMS = {
    "empty": "", "word": "it's mcDonald's 2nd x_y a.b o-k", "odd": '<a href="x">ü&\'ß+/\\</a>', "lines": " a\n\n\tb \n",
    "int": "9007199254740993", "small": "7", "real": "0.25", "list": "b,a,,c,a", "no": "false", "pairs": "a=1,b/c=2,d",
    "json": json.dumps({
        "zero": 0, "port": 8080, "big": 12345678, "huge": 10**21, "tiny": 0.00000012, "real": 1.5, "none": None, "off": False,
        "text": "1", "list": [1, "a", None, 2500000], "map": {"b": "<", "a": {}, "c": "", "y": "on", "d": "x: y", "e": "l\nm"},
    }),
}  # fmt: skip
"""The items of the variable nomad/jobs, which every task may read."""

SERVICES = [
    {"Name": "fixed-web", "Address": "127.0.0.2", "PortLabel": "80", "Tags": ["b", "a"]},
    {"Name": "fixed-web", "Address": "127.0.0.3", "PortLabel": "81", "Tags": ["a"]},
    {"Name": "fixed-db", "Address": "127.0.0.4", "PortLabel": "5432"},
]

_HEAD = (
    '{{ define "d" }}({{ . }}){{ end }}{{ with $v := nomadVar "nomad/jobs" }}{{ with nomadService "fixed-web" }}'
    "{{ $j := parseJSON $v.json.Value }}{{ $s := index . 0 }}"
)

_RULES = {
    "ITEM": "$v.empty ; $v.word ; $v.odd ; $v.lines ; $v.no ; $v.small ; $v.absent ; index $v `word` ; index $v `absent`",
    "TEXT": r"""
        "" ; "a" ; "Hello wORLD" ; "\x41\101\u00e9\t" ; ITEM.Value ; ITEM.Value ; $v.word.Value ; $v.odd.Value ; ITEM.Key ; print ITEM ; $s.Address ;
        $s.Name ; $v.Metadata.Path ; $v.word.Parent.Namespace ; env "meta.rack" ; env "NONE" ; envOrDefault "NONE" TEXT ;
        mustEnv "NOMAD_DC" ; toTitle TEXT ; toUpper TEXT ; toLower TEXT ; trimSpace TEXT ; trim "a " TEXT ; trimPrefix "a" TEXT ;
        trimSuffix "k" TEXT ; replaceAll "a" "-" TEXT ; regexReplaceAll "([a-c])" "<$1>" TEXT ; indent 2 TEXT ; join "+" LIST ;
        base64Encode TEXT ; base64URLEncode TEXT | base64URLDecode ; sha256Hex TEXT ; md5sum TEXT ; hmacSHA256Hex TEXT TEXT ;
        html ANY ; urlquery ANY ; js TEXT ; print ANY ANY ; println ANY ANY ; toJSON ANY ; toJSONPretty DATA ; toUnescapedJSON ANY ;
        toUnescapedJSONPretty DATA ; toYAML DATA ; timestamp "MST -07:00 Z0700" ; slice "abcd" 1 3 ;
        printf "%v|%s|%s" ANY ITEM LIST ; printf "%q %q" ITEM LIST ; printf "%t %v" BOOL ;
        printf "%-6s|%6.2s|%x|%q" TEXT TEXT TEXT TEXT ; printf "%05d %x %o %b %+d" INT INT INT INT INT ;
        printf "%.2f %e %g %8.0f" REAL REAL REAL REAL ; printf "%[2]s%[1]s%%" TEXT TEXT ; sprig_quote ANY ; sprig_squote TEXT ;
        sprig_upper TEXT ; sprig_lower TEXT ; sprig_trim TEXT ; sprig_trimAll "a" TEXT ; sprig_trimPrefix "a" TEXT ;
        sprig_trimSuffix "a" TEXT ; sprig_replace "a" "b" TEXT ; sprig_indent 2 TEXT ; sprig_nindent 1 TEXT ; sprig_join "," LIST ;
        sprig_b64enc TEXT | sprig_b64dec ; sprig_sha256sum TEXT ; sprig_toString ANY ; sprig_toJson DATA ; sprig_repeat 2 TEXT
    """,
    "INT": """
        0 ; 3 ; -7 ; 1_000_000 ; 0x1F ; 0644 ; 'a' ; 9223372036854775807 ; $s.Port ; parseInt $v.int.Value ; parseInt $v.empty.Value ;
        len TEXT ; len LIST ; len $v ; add INT INT ; subtract INT INT ; multiply INT INT ; divide 3 INT ; modulo -4 INT ;
        minimum INT INT ; maximum INT INT ; sprig_int $j.real ; sprig_atoi $v.small.Value ; sprig_add INT 1 2
    """,
    "REAL": """
        1.0 ; 2.5 ; 1e6 ; .00001 ; $j.zero ; $j.port ; $j.big ; $j.huge ; $j.tiny ; parseFloat $v.real.Value ;
        parseFloat $v.int.Value ; add INT REAL ; multiply REAL REAL ; divide 7 REAL ; maximum 2.5 REAL
    """,
    "BOOL": """
        true ; $j.off ; not ANY ; eq TEXT TEXT "a" ; ne INT INT ; lt TEXT TEXT ; ge REAL REAL ; eq ITEM ITEM ; parseBool $v.no.Value ;
        contains "a" LIST ; in LIST TEXT ; in TEXT "a" ; in $j.list 1 ; regexMatch "^[a-z]" TEXT ; nomadVarExists "nomad/jobs" ;
        containsAll (sprig_list "a" "b") LIST ; containsAny (sprig_list "b") LIST ; containsNone (sprig_list "b") LIST ;
        containsNotAll (sprig_list "a" "c") LIST ; sprig_empty ANY ; sprig_contains "a" TEXT ;
        sprig_hasPrefix "a" TEXT ; sprig_hasSuffix "a" TEXT ; sprig_hasKey $j "none" ; sprig_has "a" LIST
    """,
    "LIST": """
        split "," $v.list.Value ; split " " TEXT ; split "" "abc" ; $v.Keys ; slice $v.Values 0 2 ; $s.Tags ;
        sprig_splitList "," TEXT ; sprig_keys $j | sprig_sortAlpha
    """,
    "DATA": """
        $j.map ; $j.list ; $j ; $v.Keys ; splitToMap "," "=" $v.pairs.Value ; sprig_dict "k" INT "l/m" BOOL | explodeMap ;
        sprig_list INT REAL ; mergeMap (sprig_dict "b" 1 "z" 2) $j.map ; mergeMapWithOverride (sprig_dict "b" 1 "z" 2) $j.map ;
        parseYAML "[1, a, 2.5, yes]" ; sprig_append $j.list 1 ; sprig_uniq (split "," $v.list.Value)
    """,
    "ANY": """
        ITEM ; ITEM ; TEXT ; TEXT ; TEXT ; INT ; REAL ; BOOL ; LIST ; DATA ; $j.none ; $j.absent ; or ANY ANY ; and ANY ANY ;
        sprig_default "usual" ANY ; sprig_ternary 1 2 BOOL ; sprig_coalesce TEXT 1 ; sprig_first LIST ; sprig_last LIST ;
        $v.ItemsMap.empty ; sprig_get $j "text"
    """,
    "LINE": """
        {{ TEXT }} ; {{ TEXT }} ; {{ TEXT }} ; {{ ANY }} ; {{ printf "%d" INT }} ; {{ INT }} {{ REAL }} ; {{ BOOL }} ; {{ if ANY }}a{{ else if ITEM }}b{{ else }}c{{ end }} ;
        {{ with ANY }}{{ . }}{{ else }}none{{ end }} ; {{ range $k, $e := DATA }}{{ $k }}={{ $e }},{{ end }} ;
        {{ range $k, $e := $v }}{{ if $e }}{{ len $k }}{{ end }}{{ end }} ; {{ range slice $v.Tuples 0 2 }}{{ .K }}{{ if .V }}{{ . }}{{ end }}{{ end }} ;
        {{ range LIST }}{{ if not . }}{{ continue }}{{ end }} {{- . -}} ,{{ else }}none{{ end }} ;
        {{ range $i := loop 1 4 }}{{ add $i INT }} {{ end }} ; {{ $x := ANY }}{{ if BOOL }}{{ $x = 1 }}{{ end }}{{ template "d" $x }} ;
        {{ range nomadService NAME }}{{ .Address }}:{{ .Port }} {{ .Tags }} {{ .JobID }} {{ .Datacenter }},{{ else }}none{{ end }} ;
        {{ range $t, $e := nomadService NAME | byTag }}{{ $t }}{{ len $e }}{{ end }} ; {{ len (nomadService 1 "k" "fixed-web") }} ;
        {{ range nomadServices }}{{ if eq .Name NAME }}{{ toJSON . }}{{ end }}{{ end }} ;
        {{ range nomadVarList "nomad/jobs" }}{{ . }} {{ .Namespace }}{{ end }}{{ len (nomadVarListSafe "nomad") }} ;
        {{ scratch.Set "k" ANY }}{{ scratch.SetX "k" 1 }}{{ scratch.Get "k" }}{{ scratch.Key "z" }} ;
        {{ scratch.MapSet "m" "b" INT }}{{ TEXT | scratch.MapSetX "m" "a" }}{{ scratch.MapValues "m" }}
    """,
    "NAME": '"fixed-web" ; "b.fixed-web" ; "fixed-db" ; "absent"',
}
_CHOICES = {kind: [each.strip() for each in text.split(";")] for kind, text in _RULES.items()}
_KIND = re.compile(rf"\b({'|'.join(_RULES)})\b")


def whole(text):
    """Return a template that gives the line *text* its variables."""
    return _HEAD + text + "{{ end }}{{ end }}"


def line(rng):
    """Return a random part of a template."""
    return _expanded(rng, "LINE", 3)


def _expanded(rng, kind, depth):
    choices = [each for each in _CHOICES[kind] if depth > 0 or not _KIND.search(each)]
    return _KIND.sub(lambda found: f"({_expanded(rng, found[0], depth - 1)})", rng.choice(choices))
