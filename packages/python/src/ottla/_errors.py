"""The package's exception."""


class OttlaError(Exception):
    """The server failed to start or stop, or a control request failed."""
