"""The errors that the product's client raises for Alertmanager's responses. Only the status is Alertmanager's."""

from compose.alertmanager_api.api import AlertmanagerRefused

URL = "http://127.0.0.1:9093"


def refusal(status, reason):
    return AlertmanagerRefused(f"Alertmanager at {URL} refused with {status}: {reason}")
