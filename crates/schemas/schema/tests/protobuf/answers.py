"""Asks protoc and Google's library about the schemas beside this file: pip install grpcio-tools, then run this.

Writes the descriptor of NAME.proto into NAME.descriptor, in Base64 as clients send it, and checks that
NAME.stored.proto, which a registry would store, means the same. In records.txt every JSON is followed by
its binary form as a message of record.proto, and by what that is as JSON.
"""

import base64
import pathlib
import tempfile

import grpc_tools
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    duration_pb2,
    field_mask_pb2,
    json_format,
    message_factory,
    struct_pb2,
    timestamp_pb2,
    wrappers_pb2,
)
from grpc_tools import protoc


def descriptor(path):
    """The file's descriptor as generated code has it: without names that JSON has anyway."""
    with tempfile.NamedTemporaryFile() as out:
        folders = [f"-I{path.parent}", f"-I{pathlib.Path(grpc_tools.__file__).parent / '_proto'}"]
        assert protoc.main(["", *folders, f"--descriptor_set_out={out.name}", str(path)]) == 0, path
        files = descriptor_pb2.FileDescriptorSet.FromString(out.read())
    file = files.file[0]
    file.name = "a.proto"
    drop_json_names(file.extension)
    messages = list(file.message_type)
    while messages:
        message = messages.pop()
        drop_json_names(message.field)
        drop_json_names(message.extension)
        messages.extend(message.nested_type)
    return file


def drop_json_names(fields):
    for field in fields:
        first, *words = field.name.split("_")
        if field.json_name == first + "".join(word[:1].upper() + word[1:] for word in words):
            field.ClearField("json_name")


def sorted_text(file):
    """What the descriptor says, whatever the order of ranges and types."""
    return sorted(str(file).split())


for path in sorted(pathlib.Path(__file__).parent.glob("*.proto")):
    if path.name.endswith(".stored.proto") or path.name == "record.proto":
        continue
    file = descriptor(path)
    path.with_suffix(".descriptor").write_bytes(base64.b64encode(file.SerializeToString()) + b"\n")
    assert sorted_text(descriptor(path.with_suffix(".stored.proto"))) == sorted_text(file), path
    print(path.name, "means the same as it is stored")

folder = pathlib.Path(__file__).parent
pool = descriptor_pool.DescriptorPool()
for module in (duration_pb2, field_mask_pb2, struct_pb2, timestamp_pb2, wrappers_pb2):
    pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
pool.AddSerializedFile(descriptor(folder / "record.proto").SerializeToString())
Record = message_factory.GetMessageClass(pool.FindMessageTypeByName("r.Record"))
out = []
for line in (folder / "records.txt").read_text().splitlines():
    if line.startswith(">"):
        continue
    out.append(line)
    if line.startswith("{"):
        try:
            message = json_format.Parse(line, Record(), descriptor_pool=pool)
            text = json_format.MessageToJson(
                message, indent=None, always_print_fields_with_no_presence=True, descriptor_pool=pool
            )
            out += [f"> {message.SerializeToString(deterministic=True).hex() or 'empty'}", f"> {text}"]
        except json_format.ParseError:
            out.append("> refused")
(folder / "records.txt").write_text("\n".join(out) + "\n")
