"""Public test suites and schemas against the registry and a strict topic. Their files stay outside the project.

In the directory `interop`, `python3 -m connect.schemas.schema_suites` takes these arguments:

json FOLDER      a checkout of github.com/json-schema-org/JSON-Schema-Test-Suite
protobuf FOLDER  the folder `proto` of github.com/bufbuild/protovalidate

`json` runs every required test that needs no remote document, and compares the verdicts on the optional tests of
`format` with those of everit and json-sKema, which Confluent uses. `protobuf` registers every file as text and as
protoc's descriptor, and compares the built-in well-known files with protoc's. It needs the package grpcio-tools.
"""

import base64
import collections
import http.client
import itertools
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import urllib.parse
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness import jars, nodes

DRAFTS = {
    "draft4": "http://json-schema.org/draft-04/schema#",
    "draft6": "http://json-schema.org/draft-06/schema#",
    "draft7": "http://json-schema.org/draft-07/schema#",
    "draft2019-09": "https://json-schema.org/draft/2019-09/schema",
    "draft2020-12": "https://json-schema.org/draft/2020-12/schema",
}
VALIDATORS = {"everit-json-schema": "1.14.6", "json-sKema": "0.32.0"}
#: Values on which Ottla differs from everit: unlisted top-level domains, JavaScript's patterns, and invalid
#: IPv6 addresses that everit accepts.
DELIBERATE = {
    "ab--cd.example",
    "example.",
    "xn--9n2bp8q.xn--9t4b11yi5a",
    "xn--07jt112bpxg.xn--9t4b11yi5a",
    "[^]",
    "1:2:3:4:5:6:7:\u09ea",
    "http://[::ffff:01.2.3.4]",
    "//[::ffff:192.168.0.01]/p",
}
THREADS = 24
#: The type of a group in a descriptor.
GROUP = 10
#: Name, schema, value and verdict.
Case = tuple[str, str, str, bool]


class Server:
    """An HTTP API, with a connection for each thread."""

    def __init__(self, port: int) -> None:
        self.port, self.local = port, threading.local()

    def call(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        if not hasattr(self.local, "connection"):
            self.local.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        self.local.connection.request(method, path, data, {"Content-Type": "application/json"})
        return json.loads(self.local.connection.getresponse().read())


class Number(str):
    """A JSON number with all its digits."""


def dump(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ",".join(f"{json.dumps(name)}:{dump(it)}" for name, it in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(dump, value)) + "]"
    return value if isinstance(value, Number) else json.dumps(value)


def cases(folder: pathlib.Path, draft: str, pattern: str) -> Iterator[Case]:
    """The tests that need no remote document."""
    for file in sorted((folder / "tests" / draft).glob(pattern)):
        for group in json.loads(file.read_text(), parse_float=Number):
            schema = group["schema"]
            text = dump({"$schema": DRAFTS[draft]} | schema if isinstance(schema, dict) else schema)
            if not needs_remote(file, text):
                for test in group["tests"]:
                    name = f"{draft}/{file.stem}: {group['description']}: {test['description']}"
                    yield name, text, dump(test["data"]), test["valid"]


def needs_remote(file: pathlib.Path, schema: str) -> bool:
    """Many schemas have an address on localhost:1234 as their own, and need nothing from there."""
    remotes = "tree.json", "extendible-dynamic-ref.json", "detached-dynamicref.json"
    refers = any(re.search(rf'"\$ref":"([^"]*/)?{re.escape(name)}', schema) for name in remotes)
    return file.stem in ("refRemote", "vocabulary") or (file.stem == "dynamicRef" and refers)


class StrictTopics:
    """Asks the broker for its verdicts. Each thread has a topic, because an invalid record fails its whole batch."""

    def __init__(self, registry: Server, proxy: Server) -> None:
        self.registry, self.proxy = registry, proxy
        self.cluster = proxy.call("GET", "/v3/clusters")["data"][0]["cluster_id"]
        self.local = threading.local()
        registry.call("PUT", "/config", {"compatibility": "NONE"})

    def create(self) -> None:
        self.local.topic = f"suite-{threading.get_native_id()}"
        configs = [
            {"name": name, "value": "true"}
            for name in ("confluent.value.schema.validation", "schema.validation.strict")
        ]
        self.proxy.call(
            "POST", f"/v3/clusters/{self.cluster}/topics", {"topic_name": self.local.topic, "configs": configs}
        )

    def verdicts(self, tests: list[Case]) -> list[bool | str]:
        """Whether each value is valid, or an unexpected response."""
        groups = [list(group) for _, group in itertools.groupby(tests, lambda test: test[1])]
        with ThreadPoolExecutor(THREADS, initializer=self.create) as pool:
            return [verdict for verdicts in pool.map(self.of_schema, groups) for verdict in verdicts]

    def of_schema(self, tests: list[Case]) -> list[bool | str]:
        path = f"/subjects/{self.local.topic}-value/versions"
        response = self.registry.call("POST", path, {"schemaType": "JSON", "schema": tests[0][1]})
        return [self.of_value(response["id"], test[2]) if "id" in response else str(response) for test in tests]

    def of_value(self, schema_id: int, value: str) -> bool | str:
        data = base64.b64encode(b"\0" + schema_id.to_bytes(4) + value.encode()).decode()
        response = self.proxy.call("POST", f"/topics/{self.local.topic}", {"records": [{"value": data}]})
        error = response["offsets"][0]["error"]
        is_verdict = (
            error
            and "does not match schema" in error
            and not re.search("too large|regular expression|refers to", error)
        )
        return False if is_verdict else error or True


def confluent_verdicts(tests: list[Case]) -> list[str]:
    artifacts = [f"com.github.erosb:{name}:{version}" for name, version in VALIDATORS.items()]
    libraries = jars.of_project("validators", jars.project_of(*artifacts))
    source = pathlib.Path(__file__).with_name("JsonSchemaVerdicts.java")
    lines = "".join(f"{schema}\n{value}\n" for _, schema, value, _ in tests)
    command = ["java", "-Xmx256m", "-cp", f"{libraries}/*", str(source)]
    return subprocess.run(command, input=lines, stdout=subprocess.PIPE, text=True, check=True).stdout.split()


def json_suite(folder: pathlib.Path, registry: Server, proxy: Server) -> Iterator[tuple[str, str | None]]:
    """The kind of each test, and what is wrong."""
    required = [test for draft in DRAFTS for test in cases(folder, draft, "*.json")]
    formats = [
        test
        for draft in ("draft4", "draft6", "draft7", "draft2020-12")
        for test in cases(folder, draft, "optional/format/*.json")
    ]
    with ThreadPoolExecutor() as pool:
        theirs = pool.submit(confluent_verdicts, formats)
        ours = StrictTopics(registry, proxy).verdicts(required + formats)
    for (name, _, _, expected), found in zip(required, ours, strict=False):
        yield f"{name.split('/')[0]}, required", None if found == expected else f"{name}: {found}"
    for (name, _, value, _), verdict, found in zip(formats, theirs.result(), ours[len(required) :], strict=True):
        if verdict == "error":
            continue
        if found == (verdict == "valid"):
            yield "format, as Confluent", None
        else:
            failure = f"{name}: {value} is {verdict} for Confluent: {found}"
            yield "format, known difference", None if str(json.loads(value)) in DELIBERATE else failure


def fields(file: Any) -> set[tuple[object, ...]]:
    """Every field and enum value of a descriptor."""
    found: set[tuple[object, ...]] = set()

    def walk(scope: str, messages: Any, enums: Any) -> None:
        found.update((scope, enum.name, value.name, value.number) for enum in enums for value in enum.value)
        for message in messages:
            name = f"{scope}.{message.name}"
            found.update((name, it.name, it.number, it.type, it.type_name, it.label) for it in message.field)
            walk(name, message.nested_type, message.enum_type)

    walk(file.package, file.message_type, file.enum_type)
    return found


def protobuf_suite(folder: pathlib.Path, registry: Server, _: Server) -> Iterator[tuple[str, str | None]]:
    from google.protobuf import descriptor_pb2

    roots = [root for root in sorted(folder.iterdir()) if root.is_dir()]
    paths = {str(path.relative_to(root)): path for root in roots for path in sorted(root.glob("buf/**/*.proto"))}
    texts = {name: path.read_text() for name, path in paths.items()}
    # Editions are not supported, and so neither is a file that imports one.
    names = [
        name for name, text in texts.items() if not re.search(r"^edition =|^import .*editions", text, re.MULTILINE)
    ]
    with tempfile.NamedTemporaryFile() as out:
        subprocess.run(
            [
                sys.executable,
                "-m",
                "grpc_tools.protoc",
                *(f"-I{root}" for root in roots),
                "--include_imports",
                f"--descriptor_set_out={out.name}",
                *names,
            ],
            check=True,
        )
        files = descriptor_pb2.FileDescriptorSet.FromString(out.read()).file
    for form in ("text", "descriptor"):
        for file in (file for file in files if file.name in texts):
            references = [
                {"name": it, "subject": f"{form}/{it}", "version": 1} for it in file.dependency if it in texts
            ]
            text = texts[file.name] if form == "text" else base64.b64encode(file.SerializeToString()).decode()
            path = f"/subjects/{urllib.parse.quote(f'{form}/{file.name}', safe='')}/versions"
            response = registry.call("POST", path, {"schemaType": "PROTOBUF", "schema": text, "references": references})
            if "id" in response:
                stored = base64.b64decode(registry.call("GET", f"{path}/1?format=serialized")["schema"])
                response = fields(descriptor_pb2.FileDescriptorProto.FromString(stored)) ^ fields(file)
                # A group in a descriptor is stored as a message field.
                groups = {field[:3] for field in response if form == "descriptor" and field[3] == GROUP}
                response = {field for field in response if field[:3] not in groups}
            yield f"registered as {form}", f"{file.name}: {response}" if response else None
    for file in (file for file in files if file.name not in texts):
        types = sorted(
            {str(field[0]) for field in fields(file) if len(field) > 4 and not str(field[0]).endswith("Entry")}
        )
        body = "".join(f"optional .{name} f{at} = {at};" for at, name in enumerate(types, 1))
        text = f'syntax = "proto2"; import "{file.name}"; message M {{ {body} }}'
        response = registry.call(
            "POST", f"/subjects/{file.name.rsplit('/')[-1]}/versions", {"schemaType": "PROTOBUF", "schema": text}
        )
        yield "well-known files", None if "id" in response else f"{file.name}: {response}"


def main(suite: str, folder: str) -> None:
    ports = nodes.free_port(), nodes.free_port()
    settings = {
        "schema.registry.listeners": f"http://127.0.0.1:{ports[0]}",
        "rest.proxy.listeners": f"http://127.0.0.1:{ports[1]}",
    }
    ottla = nodes.Ottla(nodes.fresh(nodes.CACHE / "schemas" / f"suite-{suite}"), settings).start()
    try:
        ottla.wait_ready()
        run = {"json": json_suite, "protobuf": protobuf_suite}[suite]
        results = list(run(pathlib.Path(folder), *map(Server, ports)))
    finally:
        ottla.stop()
    failures = [failure for _, failure in results if failure]
    counts = collections.Counter(kind for kind, failure in results if not failure)
    print(*failures, *(f"{kind}: {count}" for kind, count in counts.items()), f"{len(failures)} failed", sep="\n")
    sys.exit(1 if failures or not results else 0)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
