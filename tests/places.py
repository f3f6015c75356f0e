"""A place for tests of printed commands, and the options that it adds to them."""

from telemetry.shared.commands import Place

PLACE = Place(cluster="prod", region="eu", address="http://127.0.0.1:1")
FOR_NOMAD = "-address http://127.0.0.1:1 -region eu"
FOR_OUTRIDER = f"{FOR_NOMAD} -cluster prod"
