"""Tags the wheel with the platform of the binary that `cargo xtask dist` has put into the package."""

import os
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class PlatformTag(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        platform = os.environ.get("OTTLA_WHEEL_PLATFORM")
        if not platform:
            raise RuntimeError("the wheel needs the binary: build it with `cargo xtask dist --only wheel`")
        build_data.update(tag=f"py3-none-{platform}", pure_python=False)
