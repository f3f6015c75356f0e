"""Directs the commands in a rule's description at the region of the alert.

One rule serves all regions, so its template chooses the command by the alert's labels.
"""

import json
import re
from collections.abc import Collection, Sequence

from alert_rules.queries.dialect import CLUSTER, REGION, Dialect
from telemetry.alerting.advice import place_word
from telemetry.shared.commands import IN_TEXT, Place, with_place


def with_places(description: str, places: Sequence[Place], dialect: Dialect, labels: Collection[str]) -> str:
    """Return the template *description* with the place in each command. *labels* are those that the alert surely has."""
    if len(places) <= 1:
        return with_place(description, places[0] if places else Place(), place_word)
    names = [name for name in (CLUSTER, REGION) if name in labels and dialect.label(name)]
    # An alert about a whole cluster gets the cluster's first region.
    by_condition: dict[str, Place] = {}
    for place in places if names else ():
        by_condition.setdefault(_condition(place, names, dialect), place)

    def chosen(found: re.Match[str]) -> str:
        unknown = with_place(found[0], Place())
        branches = [
            f"if {condition} }}}}{with_place(found[0], place, place_word)}{{{{ else "
            for condition, place in by_condition.items()
        ]
        return "{{ " + "".join(branches) + "}}" + unknown + "{{ end }}" if branches else unknown

    return IN_TEXT.sub(chosen, description)


def _condition(place: Place, names: Sequence[str], dialect: Dialect) -> str:
    values = {CLUSTER: place.cluster, REGION: place.region}
    tests = (f"(eq $labels.{dialect.label(name)} {json.dumps(values[name], ensure_ascii=False)})" for name in names)
    return f"and {' '.join(tests)}"
