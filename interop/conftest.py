"""Gives every pytest suite the fixtures, options and markers of the harness."""

pytest_plugins = ["harness.plugin"]
