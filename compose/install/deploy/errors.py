"""The error type of `outrider deploy`."""


class DeployError(Exception):
    """The job cannot be deployed or removed; the message has the place, the value and the remedy."""
