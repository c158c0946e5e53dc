"""Nexmark on Ottla's Streams library and SQL server, Kafka Streams and Flink SQL, on the same input topics.

Every output is compared with a result that is computed without any of the engines.
"""

import argparse
import contextlib
import json
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass, field

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "interop"))

from harness import nodes  # noqa: E402
import programs  # noqa: E402
import results  # noqa: E402

QUERIES = ["q0", "q1", "q2", "q3", "q4", "q5", "q7", "q8", "q20"]
FOLDER = nodes.CACHE / "run" / "nexmark"
#: The serial collector uses the least CPU, and the bound keeps garbage from counting as memory.
JAVA = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-Dlog4j2.level=ERROR"]


def paragraphs(name: str) -> dict[str, str]:
    """The paragraphs of a file of SQL by their names, without comments."""
    parts = [part.partition("\n") for part in (HERE / "nexmark" / name).read_text().split("\n\n")]
    return {title[3:]: re.sub(r"(?m)^--.*\n", "", text) for title, _, text in parts}


class Engine:
    """Runs one job at a time. The name of a job is that of its output topic."""

    name: str
    queries = QUERIES
    #: Whether a job creates its output topic. Otherwise the checker does.
    creates_topic = False

    def __init__(self, broker: nodes.Node, example: str) -> None:
        self.bootstrap, self.example = broker.bootstrap, example
        self.folder = FOLDER / type(self).__name__
        self.folder.mkdir(parents=True)
        self.process: subprocess.Popen[bytes] | None = None

    def launch(self, command: list[str]) -> None:
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                                            bufsize=0, cwd=self.folder)

    def running(self) -> subprocess.Popen[bytes]:
        if self.process is None or self.process.poll() is not None:
            raise RuntimeError(f"{self.name} has ended:\n{(self.folder / 'log').read_text()[-3000:]}")
        return self.process

    def start(self, query: str, source: str, job: str) -> None:
        raise NotImplementedError

    def stop(self, job: str) -> None:
        self.close()

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None


class OttlaStreams(Engine):
    name = "Ottla Streams"

    def start(self, query: str, source: str, job: str) -> None:
        self.launch([self.example, "run", self.bootstrap, query, source, job, str(self.folder / "state")])


class Jvm(Engine):
    """A JVM that takes its jobs from standard input."""

    def compile(self, main: str, libs: pathlib.Path, *arguments: str) -> None:
        subprocess.run(["javac", "-nowarn", "-proc:none", "-cp", f"{libs}/*", "-d", self.folder,
                        HERE / "nexmark" / f"{main}.java"], check=True)
        self.command = [*JAVA, "-cp", f"{self.folder}:{libs}/*", main, *arguments, str(self.folder)]

    def tell(self, line: str) -> None:
        if self.process is None:
            self.launch(self.command)
        pipe = self.running().stdin
        assert pipe
        pipe.write(f"{line}\n".encode())

    def stop(self, job: str) -> None:
        self.tell("stop")
        while read_line(self.running(), 1) != "stopped":
            pass


class KafkaStreams(Jvm):
    name = "Kafka Streams"

    def __init__(self, broker: nodes.Node, example: str) -> None:
        super().__init__(broker, example)
        self.compile("KafkaStreamsQueries", nodes.apache_libs(), self.bootstrap)

    def start(self, query: str, source: str, job: str) -> None:
        self.tell(f"{query} {source} {job}")


class Flink(Jvm):
    name = "Flink SQL"

    def __init__(self, broker: nodes.Node, example: str) -> None:
        super().__init__(broker, example)
        libs, pom = nodes.CACHE / "flink", HERE / "nexmark" / "pom.xml"
        if not (libs / "pom.xml").exists() or (libs / "pom.xml").read_text() != pom.read_text():
            subprocess.run(["mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies",
                            f"-DoutputDirectory={nodes.fresh(libs)}"], check=True, stdout=sys.stderr)
            shutil.copy(pom, libs)
        self.compile("FlinkQueries", libs)

    def start(self, query: str, source: str, job: str) -> None:
        servers = f"'properties.bootstrap.servers' = '{self.bootstrap}'"
        sink = f"'topic' = '{job}', {servers}, 'properties.batch.size' = '131072', 'properties.linger.ms' = '100'"
        sql = paragraphs("flink.sql")
        (self.folder / "job.sql").write_text((sql["sources"] + sql[query]).format(
            input=source,
            source=f"'connector' = 'kafka', {servers}, 'format' = 'json', 'scan.startup.mode' = 'earliest-offset', "
                   "'scan.bounded.mode' = 'latest-offset'",
            append=f"'connector' = 'kafka', {sink}, 'format' = 'json'",
            upsert=f"'connector' = 'upsert-kafka', {sink}, 'key.format' = 'json', 'value.format' = 'json'"))
        self.tell(str(self.folder / "job.sql"))


class OttlaSql(Engine):
    name = "Ottla SQL"
    queries = [query for query in QUERIES if query in paragraphs("ottla.sql")]

    def serve(self, more_settings: dict[str, object]) -> None:
        if self.process is None:
            self.url = f"http://127.0.0.1:{nodes.free_port()}"
            settings = {"bootstrap.servers": self.bootstrap, "listeners": self.url,
                        "ksql.streams.state.dir": self.folder / "state", "ksql.streams.auto.offset.reset": "earliest",
                        "ksql.streams.num.stream.threads": 1, "ksql.streams.commit.interval.ms": 1000,
                        "ksql.streams.producer.batch.size": 131072, **more_settings}
            file = self.folder / "server.properties"
            file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
            self.launch([nodes.Ottla.binary(), "ksql-server-start", str(file)])

    def start(self, query: str, source: str, job: str) -> None:
        self.serve({})
        sql = paragraphs("ottla.sql")
        self.execute((sql["sources"] + sql[query]).format(input=source, job=job))

    def execute(self, statements: str) -> None:
        body = json.dumps({"ksql": statements}).encode()
        request = urllib.request.Request(f"{self.url}/ksql", body, {"Content-Type": "application/json"})
        while self.running():
            try:
                urllib.request.urlopen(request, timeout=120).close()
                return
            except urllib.error.HTTPError as error:
                if error.code != 503:
                    raise RuntimeError(error.read().decode()) from error
            except urllib.error.URLError:
                pass
            time.sleep(0.01)

    def stop(self, job: str) -> None:
        self.execute("TERMINATE ALL;")


class OttlaViews(OttlaSql):
    """Materialized views in standard SQL, created with psql."""

    name = "Ottla standard SQL"
    queries = QUERIES
    creates_topic = True

    def __init__(self, broker: nodes.Node, example: str) -> None:
        super().__init__(broker, example)
        self.port = nodes.free_port()
        self.declared: set[str] = set()

    def start(self, query: str, source: str, job: str) -> None:
        self.serve({"ksql.service.id": "views_", "sql.postgres.listener": f"127.0.0.1:{self.port}"})
        sql = paragraphs("standard.sql")
        if source not in self.declared:
            # This waits until the server is ready.
            self.execute("SHOW QUERIES;")
            self.psql(sql["sources"].format(input=source))
            self.declared.add(source)
        self.psql(f"CREATE MATERIALIZED VIEW {job} WITH (partitions = 4) AS {sql[query].format(input=source)}")

    def psql(self, statements: str) -> None:
        subprocess.run(["psql", "-qX", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-p", str(self.port)],
                       input=statements.encode(), check=True)

    def stop(self, job: str) -> None:
        self.psql(f"DROP MATERIALIZED VIEW {job};")


ENGINES = {"ottla": OttlaStreams, "kafka": KafkaStreams, "sql": OttlaSql, "standard": OttlaViews, "flink": Flink}


def read_line(process: subprocess.Popen[bytes], seconds: float) -> str | None:
    """The next line of a process; empty if it has ended, and None if none comes in time."""
    assert process.stdout
    ready, _, _ = select.select([process.stdout], [], [], seconds)
    return process.stdout.readline().decode().strip() if ready else None


@dataclass
class Figures:
    #: Events per CPU second, by query.
    rates: dict[str, float] = field(default_factory=dict)
    first_peak_mib: float = 0
    peak_mib: float = 0
    first_output_s: float = 0


class Benchmark:
    def __init__(self, example: str) -> None:
        self.example, self.metrics = example, f"http://127.0.0.1:{nodes.free_port()}"
        self.broker = nodes.Ottla(FOLDER / "broker", {"metrics.listeners": self.metrics, "trash.retention.ms": 0})
        self.results: dict[str, dict[str, str]] = {}
        self.events: dict[str, int] = {}

    def generate(self, source: str, events: int) -> None:
        lines = subprocess.check_output([self.example, "generate", self.broker.bootstrap, source, str(events)])
        self.results[source] = dict(line.split() for line in lines.decode().splitlines())
        self.events[source] = events

    def fetched_bytes(self, source: str) -> float:
        with urllib.request.urlopen(f"{self.metrics}/metrics") as response:
            counts = re.findall(rf'_bytesout_total{{topic="{source}-\w+"}} (\S+)', response.read().decode())
        return sum(map(float, counts))

    def run(self, engine: Engine, query: str, source: str, figures: Figures) -> None:
        """Runs a job until its output is complete, and notes its figures."""
        job = f"{type(engine).__name__}_{source}_{query.replace('-', '_')}".lower()
        like = query if query in QUERIES else "q2"
        command = [self.example, "check", self.broker.bootstrap, like, job, self.results[source][like]]
        before, began = self.fetched_bytes(source), time.monotonic()
        cpu = nodes.cpu_seconds_of(engine.process.pid) if engine.process else 0.0
        if engine.creates_topic:
            engine.start(query, source, job)
        with subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0) as check, contextlib.ExitStack() as stack:
            stack.callback(check.kill)
            if read_line(check, 60) != "ready":
                raise RuntimeError("the checker does not start")
            if not engine.creates_topic:
                began = time.monotonic()
                engine.start(query, source, job)
            has_fetched = False
            while (line := read_line(check, 0.2 if has_fetched else 0.02)) != "equal":
                so_far = nodes.cpu_seconds_of(engine.running().pid)
                has_fetched = has_fetched or self.fetched_bytes(source) > before
                cpu = cpu if has_fetched else so_far
                if line == "first":
                    figures.first_output_s = figures.first_output_s or time.monotonic() - began
                elif line is not None:
                    raise RuntimeError(f"{engine.name} has a wrong result for {query}")
        pid = engine.running().pid
        cpu = nodes.cpu_seconds_of(pid) - cpu
        peak = int(pathlib.Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024
        figures.rates[query], figures.peak_mib = self.events[source] / cpu, max(figures.peak_mib, peak)
        print(f"{engine.name} {query} {source}: {cpu:.2f} CPU s, peak {peak:.0f} MiB", file=sys.stderr)
        engine.stop(job)
        subprocess.run([nodes.Ottla.binary(), "kafka-topics", "--bootstrap-server", self.broker.bootstrap, "--delete",
                        "--if-exists", "--topic", job], check=True)

    def measure(self, kind: type[Engine], queries: list[str]) -> Figures:
        engine, figures = kind(self.broker, self.example), Figures()
        with contextlib.closing(engine):
            for query in [query for query in queries if query in engine.queries]:
                if isinstance(engine, Jvm) or query == queries[0]:
                    self.run(engine, query, "warm", figures)
                self.run(engine, query, "main", figures)
                figures.first_peak_mib = figures.first_peak_mib or figures.peak_mib
        return figures

    def compare(self, engines: list[str], queries: list[str]) -> results.Columns:
        columns = {}
        for kind in (ENGINES[name] for name in engines):
            figures = self.measure(kind, queries)
            columns[kind.name] = {
                **{f"{query}: thousand events per CPU s": rate / 1000 for query, rate in figures.rates.items()},
                "peak memory in the first query, MiB": figures.first_peak_mib, "peak memory, MiB": figures.peak_mib,
                "start to first output, s": figures.first_output_s}
        return columns

    def many_keys(self) -> results.Columns:
        """The cost of state that is far larger than the memory budget. Few keys are a twentieth of the events."""
        rows: dict[str, float] = {}
        costs = []
        nodes.fresh(FOLDER / OttlaStreams.__name__)
        with contextlib.closing(OttlaStreams(self.broker, self.example)) as engine:
            for name, divisor in {"few keys": 20, "ten times the keys": 2}.items():
                figures, query = Figures(), f"keys-{self.events['main'] // divisor}"
                self.run(engine, query, "main", figures)
                costs.append(1e6 / figures.rates[query])
                rows |= {f"{name}: CPU per event, µs": costs[-1], f"{name}: peak memory, MiB": figures.peak_mib}
        return {OttlaStreams.name: rows | {"ten times the keys ÷ few keys": costs[1] / costs[0]}}


@contextlib.contextmanager
def started(events: int, example: str | None = None) -> Iterator[Benchmark]:
    """A broker with these events, and as many for the warm-up."""
    bench = Benchmark(example or programs.nexmark())
    nodes.fresh(FOLDER)
    bench.broker.start()
    try:
        bench.broker.wait_ready()
        bench.generate("warm", events)
        bench.generate("main", events)
        yield bench
    finally:
        bench.broker.stop(kill=True)
        nodes.fresh(FOLDER / "broker" / "data")


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--ottla", type=os.path.abspath, help="a prebuilt ottla; by default one is built")
    arguments.add_argument("--nexmark", type=os.path.abspath,
                           help="a prebuilt nexmark example of ottla-streams; by default one is built")
    arguments.add_argument("--events", type=int, default=1_000_000)
    arguments.add_argument("--engines", nargs="+", choices=list(ENGINES), default=list(ENGINES))
    arguments.add_argument("--queries", nargs="+", choices=[*QUERIES, "keys"], default=[*QUERIES, "keys"])
    arguments.add_argument("--figures", type=pathlib.Path, default=FOLDER / "figures.json",
                           help="a file that keeps the figures, so that engines can be measured in separate runs")
    arguments.add_argument("--page", action="store_true", help=argparse.SUPPRESS)
    options = arguments.parse_args()
    if options.page:
        print(results.ONLY_PRINTED, file=sys.stderr)
    os.environ["OTTLA"] = options.ottla or programs.ottla()
    with started(options.events, options.nexmark) as bench:
        if queries := [query for query in QUERIES if query in options.queries]:
            kept = json.loads(options.figures.read_text()) if options.figures.exists() else {}
            columns = kept.setdefault(f"{options.events} events", {})
            columns |= bench.compare(options.engines, queries)
            options.figures.write_text(json.dumps(kept))
            print(results.as_text(columns))
        if "keys" in options.queries:
            print(results.as_text(bench.many_keys()))


if __name__ == "__main__":
    main()
