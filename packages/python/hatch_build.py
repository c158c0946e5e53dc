"""Tags the wheel with the platform of the binary that `cargo xtask dist` has added, and makes it smaller."""

import os
import zipfile
from typing import Any

import deflate
from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class BinaryWheel(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        platform = os.environ.get("OTTLA_WHEEL_PLATFORM")
        if not platform:
            raise RuntimeError("the wheel needs the binary: build it with `cargo xtask dist --only wheel`")
        build_data.update(tag=f"py3-none-{platform}", pure_python=False)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Compresses the wheel again with libdeflate, whose output is almost 4% smaller than zlib's."""
        level = int(os.environ.get("OTTLA_WHEEL_LEVEL", "12"))
        with zipfile.ZipFile(artifact_path) as original:
            members = [(info, original.read(info)) for info in original.infolist()]
        with open(artifact_path, "wb") as file, zipfile.ZipFile(file, "w") as wheel:
            for info, content in members:
                # zipfile takes no other compressor, so the stream is stored as it is, and then labelled.
                crc = info.CRC
                wheel.writestr(info, deflate.deflate_compress(content, level), zipfile.ZIP_STORED)
                info.compress_type, info.CRC, info.file_size = zipfile.ZIP_DEFLATED, crc, len(content)
                file.seek(info.header_offset)
                file.write(info.FileHeader())
                file.seek(0, os.SEEK_END)
