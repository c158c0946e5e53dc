"""A recovery as its clients see it: they keep their files, and a drill is never production."""

import json
import re
import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Producer
from generated_cluster import Node, form, librdkafka

from harness.formation import setting
from harness.local_cluster import retry
from harness.servers import started
from harness.waiting import TIMEOUT_SECONDS

PASSPHRASE = "a passphrase for this test"
SECRET = "the-password-of-the-database"


class Production:
    """One node with a user, a record, and a topic of secrets. Its files for clients are saved."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.store = directory / "backups"
        self.url = self.store.as_uri()
        [self.node] = form(stack, directory / "production", 1)
        self.admin, self.ann = Path(shutil.copy(self.node.client, directory / "admin")), directory / "ann"
        self.node.run(f"user create ann --prefix team. --save {self.ann}")
        for topic, value in (("team.orders", "apples"), ("vault", SECRET)):
            self.node.run(f"topic create {topic} --partitions 1")
            self.node.run(f"record write {topic} {value}")
        (directory / "passphrase").write_text(PASSPHRASE)
        self.node.run(f"config set cluster --from-file backup.passphrase={directory / 'passphrase'}")
        self.node.run("config set cluster backup.secret.topics=vault backup.continuous.interval.ms=500")
        self.node.run(f"config set cluster backup.url={self.url}")
        self.first_backup = retry("there is a backup", lambda: self.backups() and self.backups()[0])

    def backups(self) -> list[str]:
        return sorted(it.name for it in self.store.glob("backups/*Z"))

    def objects(self) -> set[Path]:
        return {it for it in self.store.rglob("*") if it.is_file()}


@pytest.fixture
def production(stack: ExitStack, directory: Path, monkeypatch: pytest.MonkeyPatch) -> Production:
    monkeypatch.setenv("OTTLA_BACKUP_PASSPHRASE", PASSPHRASE)
    return Production(stack, directory)


def test_clients_keep_their_files(production: Production, stack: ExitStack, directory: Path) -> None:
    key = setting(production.node.directory / "node.properties", "authority.key").split("\\n")[1].encode()
    production.node.stop()
    for secret in (key, PASSPHRASE.encode()):
        assert all(secret not in it.read_bytes() for it in production.objects())
    first, *_ = nodes = form(stack, directory / "new", 3)
    plan = first.run(f"recover {production.url}")
    assert "restores the source's CA" in plan
    assert "stop working then: use the source's client files" in plan
    assert "revives" not in plan
    before = production.objects()
    first.run(f"recover {production.url} --execute")

    # So far it is a drill.
    assert "not signed by a CA in the truststore" in first.error("whoami", production.ann)
    assert all(key not in it.read_bytes() for it in first.directory.rglob("*") if it.is_file())
    assert production.url not in first.run("config show cluster")
    assert {it.parent.name for it in production.objects() - before} == {"drills"}
    assert "activate it" in first.error(f"recover {production.url} --backup {production.first_backup} --only-identity")

    backups = production.backups()
    assert "copy them again" in first.run("recover --activate")
    for node in nodes:
        assert "apples" in node.run("record read team.orders", production.ann)
        assert "User:admin" in node.run("whoami", production.admin)
        node.run("topic")
    producer, results = Producer(librdkafka(nodes, production.ann)), []
    producer.produce("team.orders", b"pears", on_delivery=lambda error, _: results.append(error))
    producer.flush(TIMEOUT_SECONDS)
    assert results == [None]
    retry("the backups go on", lambda: production.backups() != backups)
    nodes[2].stop()
    nodes[2].start()
    assert "pears" in nodes[2].run("record read team.orders", production.ann)


def test_a_recovery_says_how_tables_get_their_warehouse(
    production: Production, stack: ExitStack, directory: Path
) -> None:
    old, [new] = production.node, form(stack, directory / "new", 1)
    warehouse = f"iceberg.warehouse.url={(directory / 'tables').as_uri()}"
    old.run(f"config set cluster {warehouse}")
    old.stop()
    old.start()
    old.run("topic create lake --partitions 1 --set iceberg.enable=true")
    old.run('record write lake {"n":1}')
    retry("the table has its row", lambda: [it for it in json.loads(old.run("table --format json")) if it["rows"]])
    old.run(f"backup create {production.url}")
    retry("a cut has the warehouse", lambda: warehouse in new.run(f"recover {production.url}"))
    old.stop()
    assert f"only if the brokers were started with {warehouse}" in new.run(f"recover {production.url} --execute")
    assert "run `ottla recover --activate` again" in new.error("recover --activate")
    new.stop()
    new.start()
    assert "taking over table" in new.run("recover --activate")


def test_a_passphrase_that_does_not_fit_names_the_other_cluster(stack: ExitStack, directory: Path) -> None:
    url = (directory / "backups").as_uri()
    for name in ("production", "staging"):
        [node], passphrase = form(stack, directory / name, 1), directory / f"{name}.txt"
        passphrase.write_text(f"the passphrase of {name}")
        node.run(f"topic create {name} --partitions 1")
        node.run(f"record write {name} apples")
        node.run(f"backup create {url} --passphrase-file {passphrase}")
        node.stop()
    [new] = form(stack, directory / "new", 1)
    printed = new.error(f"recover {url} --passphrase-file {directory / 'production.txt'}")
    staging, production = re.findall(r"--source (\S+)", printed)
    command = f"recover {url} --passphrase-file {directory / 'production.txt'} --source"
    assert "not the passphrase" in new.error(f"{command} {staging}")
    assert "production" in new.run(f"{command} {production}")


def test_a_plan_warns_of_what_was_rotated(
    production: Production, stack: ExitStack, directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, [new] = production.node, form(stack, directory / "new", 1)
    old.run(f"user password admin --save {old.client}")
    old.run("cluster rotate --execute")
    rotated = re.findall(r"^CA +(\S+)", old.run("cluster rotate --drop-old-ca --execute"), re.MULTILINE)[0]
    retry("a cut has the new CA", lambda: rotated in new.run(f"recover {production.url}"))
    old.stop()
    assert "revives" not in new.run(f"recover {production.url}")
    plan = new.run(f"recover {production.url} --backup {production.first_backup} --execute")
    assert f"which the source had replaced with {rotated}" in plan
    assert "revives a password of admin" in plan

    # Without the passphrase, the activation names the command that makes up for it.
    monkeypatch.delenv("OTTLA_BACKUP_PASSPHRASE")
    later = re.findall(r"give it to `ottla (.*?)`", new.run("recover --activate"))[0]
    new.error("whoami", production.admin)
    monkeypatch.setenv("OTTLA_BACKUP_PASSPHRASE", "another passphrase")
    assert "not the passphrase" in new.error(later)
    monkeypatch.setenv("OTTLA_BACKUP_PASSPHRASE", PASSPHRASE)
    new.run(later)
    assert "User:admin" in new.run("whoami", production.admin)


def test_a_copied_directory_leaves_the_backups_alone(production: Production, stack: ExitStack, directory: Path) -> None:
    def objects() -> set[Path]:
        return set(production.store.rglob("*"))

    production.node.stop()
    copy = Node(Path(shutil.copytree(production.node.directory, directory / "copy")))
    before = objects()
    started(stack, copy).run("topic create of-the-copy --partitions 1")
    assert "it cannot take backups: its data directory is a copy" in copy.run("config show cluster")
    assert "backup" not in copy.attempt("job list")[1]
    retry("it is a problem", lambda: "No broker takes the scheduled backups" in copy.attempt("doctor")[1])
    copy.stop()
    assert objects() == before

    (copy.directory / "settings.birth").unlink()
    copy.start()
    retry("the copy takes backups", lambda: "backup" in copy.attempt("job list")[1])
    assert "is a copy" not in copy.run("config show cluster")


def test_an_open_drill_does_not_start(production: Production, stack: ExitStack, directory: Path) -> None:
    production.node.stop()
    drill = started(stack, Node(directory / "drill"))
    for command in ("recover", "backup restore"):
        assert "start the copy with --secure" in drill.error(f"{command} {production.url} --execute")
    assert "team.orders" not in drill.run("topic")
    production.node.start()
    retry("production has a problem", lambda: "every client could read" in production.node.attempt("status")[1])


def test_a_recovery_says_that_the_identity_is_missing(stack: ExitStack, directory: Path) -> None:
    """A manual backup has none, like one that an older release has rewritten."""
    [old], [new], url = form(stack, directory / "old", 1), form(stack, directory / "new", 1), f"file://{directory}/b"
    old.run("topic create orders --partitions 1")
    assert "--without-secrets" in old.error(f"backup create {url}")
    old.run(f"backup create {url} --without-secrets")
    old.stop()
    for line in (f"recover {url} --execute", "recover --activate"):
        printed = new.run(line)
        assert "the source's CA and admin are missing" in printed
        assert "set backup.url" in printed


def test_a_passphrase_keeps_out_settings_that_it_does_not_cover(
    stack: ExitStack, directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    [old], [new], store = form(stack, directory / "old", 1), form(stack, directory / "new", 1), directory / "b"
    old.run("topic create orders --partitions 1")
    assert "--without-secrets" in old.error(f"config set cluster backup.url={store.as_uri()}")
    old.run(f"config set cluster backup.url={store.as_uri()} --without-secrets")
    retry("there is a backup", lambda: list(store.glob("backups/*Z")))
    old.stop()
    new.run(f"recover {store.as_uri()} --execute")
    monkeypatch.setenv("OTTLA_BACKUP_PASSPHRASE", PASSPHRASE)
    printed = new.run("recover --activate")
    assert store.as_uri() not in new.run("config show cluster")
    monkeypatch.delenv("OTTLA_BACKUP_PASSPHRASE")
    new.run(re.findall(r"run `ottla (.*?)` without the passphrase", printed)[0])
    assert store.as_uri() in new.run("config show cluster")
