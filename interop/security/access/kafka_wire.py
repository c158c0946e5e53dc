"""A Kafka client for any version of any API, driven by the message definitions. Messages are dictionaries."""

import base64
import dataclasses
import functools
import hashlib
import hmac
import io
import re
import socket
import struct
from collections.abc import Iterator
from typing import Any, Self

from harness.nodes import ROOT
from harness.waiting import TIMEOUT_SECONDS

Message = dict[str, Any]
FIXED = {"bool": "?", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "int64": "q", "float64": "d"}
FIXED["uuid"] = "16s"
EMPTY: Message = {"string": "", "bytes": b"", "records": None, "uuid": bytes(16)}
FIELD = re.compile(r"(\w+): (\[?)(\w+)]?(\?\S*)?(?: (\d\S*))?( tag \d+)?(?: = (\S+))?")


@dataclasses.dataclass
class Field:
    name: str
    kind: str
    is_array: bool
    is_nullable: bool
    versions: range
    default: Any


def field_of(found: re.Match[str]) -> Field:
    name, array, kind, nullable, versions, tag, default = found.groups()
    bounds = (versions or "0+").replace("+", "-99").split("-")
    empty = EMPTY.get(kind, 0 if kind in FIXED else {})
    known: dict[str | None, Any] = {None: [] if array else empty, "null": None, "true": True}
    # Tagged fields are never written, and are skipped when read.
    present = range(0) if tag else range(int(bounds[0]), int(bounds[-1]) + 1)
    return Field(name, kind, bool(array), bool(nullable), present, known[default] if default in known else int(default))


class Api:
    def __init__(self, definition: str) -> None:
        head, *lines = (line for line in re.sub("#.*", "", definition).splitlines() if line.strip())
        self.key, self.name, self.flexible_from = int(head.split()[1]), head.split()[2], 100
        #: By `request` or `response`, and by name. The message itself has the empty name.
        self.structs: dict[tuple[str, str], list[Field]] = {}
        side, parents = "", {0: ""}
        for line in lines:
            depth, words = len(line) - len(line.lstrip()), line.split()
            if depth == 0:
                side, self.flexible_from = words[0], int(words[3][:-1]) if len(words) > 3 else 100
            elif found := FIELD.match(line.strip()):
                self.structs.setdefault((side, parents[depth - 2]), []).append(field_of(found))
                parents[depth] = found[3]
            else:
                parents[depth] = words[1]


@functools.cache
def apis() -> dict[str, Api]:
    files = (ROOT / "crates/base/wire/messages/api").glob("*.def")
    return {api.name: api for api in (Api(file.read_text()) for file in files)}


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def read_varint(data: io.BytesIO) -> int:
    byte = data.read(1)[0]
    return byte if byte < 128 else byte & 127 | read_varint(data) << 7


class Codec:
    def __init__(self, api: str, version: int) -> None:
        self.api, self.version = apis()[api], version
        self.is_flexible = version >= self.api.flexible_from

    def request(self, message: Message) -> bytes:
        header = struct.pack(">hhih", self.api.key, self.version, 1, 4) + b"test" + bytes(self.is_flexible)
        return header + self.write("", message)

    def length(self, length: int, kind: str) -> bytes:
        return varint(length + 1) if self.is_flexible else struct.pack(">h" if kind == "string" else ">i", length)

    def write(self, kind: str, value: Any, is_array: bool = False, is_nullable: bool = False) -> bytes:
        """Leaves out the fields that the version lacks."""
        if is_array:
            return self.length(-1 if value is None else len(value), "") + b"".join(
                self.write(kind, item) for item in value or []
            )
        if kind in FIXED:
            return struct.pack(">" + FIXED[kind], value)
        if kind in ("string", "bytes", "records"):
            data = value.encode() if isinstance(value, str) else value
            return self.length(-1 if data is None else len(data), kind) + (data or b"")
        if value is None:
            return b"\xff"
        fields = (it for it in self.api.structs.get(("request", kind), []) if self.version in it.versions)
        parts = (self.write(it.kind, value.get(it.name, it.default), it.is_array, it.is_nullable) for it in fields)
        return b"\1" * is_nullable + b"".join(parts) + bytes(self.is_flexible)

    def response(self, frame: bytes) -> Message:
        data = io.BytesIO(frame[4 + (self.is_flexible and self.api.name != "ApiVersions") :])
        message: Message = self.read(data, "")
        assert not data.read(), f"{self.api.name} v{self.version} has trailing bytes"
        return message

    def read(self, data: io.BytesIO, kind: str, is_array: bool = False, is_nullable: bool = False) -> Any:
        if is_array or kind in ("string", "bytes", "records"):
            is_text = kind == "string" and not is_array
            length = read_varint(data) - 1 if self.is_flexible else self.read(data, "int16" if is_text else "int32")
            if length < 0:
                return None
            if is_array:
                return [self.read(data, kind) for _ in range(length)]
            return data.read(length).decode() if is_text else data.read(length)
        if kind in FIXED:
            return struct.unpack(">" + FIXED[kind], data.read(struct.calcsize(FIXED[kind])))[0]
        if is_nullable and self.read(data, "int8") < 0:
            return None
        fields = (it for it in self.api.structs["response", kind] if self.version in it.versions)
        message = {it.name: self.read(data, it.kind, it.is_array, it.is_nullable) for it in fields}
        for _ in range(read_varint(data) if self.is_flexible else 0):
            read_varint(data)
            data.read(read_varint(data))
        return message


def values(message: Any, suffix: str) -> Iterator[Any]:
    """The values of the fields, at any depth, whose names end like this."""
    for name, value in message.items() if isinstance(message, dict) else (("", item) for item in message):
        if name.endswith(suffix):
            yield value
        elif isinstance(value, (dict, list)):
            yield from values(value, suffix)


def errors(message: Message) -> set[int]:
    return set(values(message, "ErrorCode")) - {0}


class Connection:
    def __init__(self, port: int, source: str = "127.0.0.1") -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS, (source, 0))
        self.input = self.socket.makefile("rb")

    @classmethod
    def over(cls, connected: socket.socket) -> Self:
        connection = cls.__new__(cls)
        connection.socket = connected
        connection.input = connected.makefile("rb")
        return connection

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def exchange(self, frame: bytes) -> bytes:
        self.socket.sendall(len(frame).to_bytes(4) + frame)
        if not (length := self.input.read(4)):
            raise ConnectionError("the node has closed the connection")
        return self.input.read(int.from_bytes(length))

    def call(self, api: str, version: int, **message: Any) -> Message:
        codec = Codec(api, version)
        return codec.response(self.exchange(codec.request(message)))

    def log_in(self, name: str, password: str, bits: int = 256) -> None:
        """With SCRAM. A rejection closes the connection."""
        self.call("SaslHandshake", 0, Mechanism=f"SCRAM-SHA-{bits}")
        digest = f"sha{bits}"
        start = f"n={name},r=nonce"
        challenge = self.exchange(f"n,,{start}".encode()).decode()
        nonce, salt, iterations = (part[2:] for part in challenge.split(","))
        salted = hashlib.pbkdf2_hmac(digest, password.encode(), base64.b64decode(salt), int(iterations))
        key, final = hmac.digest(salted, b"Client Key", digest), f"c=biws,r={nonce}"
        signature = hmac.digest(hashlib.new(digest, key).digest(), f"{start},{challenge},{final}".encode(), digest)
        proof = bytes(a ^ b for a, b in zip(key, signature, strict=True))
        self.exchange(f"{final},p=".encode() + base64.b64encode(proof))
