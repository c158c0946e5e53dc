"""Avro converters with Ottla's registry: what a source writes, Confluent's client reads, and the other way round."""

import pathlib
import subprocess

from harness import install
from harness.servers import started
from serializer_package import SERIALIZERS
from workers import create, member, wait

AVRO = "io.confluent.connect.avro.AvroConverter"


def run(bootstrap, registry, folder, stack):
    lines, copy = folder / "in.txt", folder / "out.txt"
    worker = started(stack, member("ottla", bootstrap, "avro", folder, {"value.converter": AVRO, "value.converter.schema.registry.url": registry}))
    try:
        lines.write_text("one\ntwo\n")
        create(worker, "src", {"connector.class": "FileStreamSource", "file": str(lines), "topic": "avro-lines", "transforms": "h",
                               "transforms.h.type": "org.apache.kafka.connect.transforms.HoistField$Value", "transforms.h.field": "line"})
        create(worker, "snk", {"connector.class": "FileStreamSink", "file": str(copy), "topics": "avro-orders"})
        python = install.python(*SERIALIZERS)
        subprocess.run([str(python), str(pathlib.Path(__file__).with_name("connect_avro.py")), bootstrap, registry], check=True, timeout=120)
        wanted = ["Struct{id=1,name=a,price=1.5,tags=[x, y]}", "Struct{id=2}"]
        wait(lambda: copy.exists() and copy.read_text().splitlines() == wanted or None, 60,
             f"{copy} is not {wanted}: {copy.read_text() if copy.exists() else None}")
        return "Confluent's client reads what a source wrote, and a sink what the client wrote"
    finally:
        worker.stop()
