"""KafkaBackup and KafkaRestore, with MinIO and with a volume."""

from contextlib import ExitStack
from pathlib import Path

import workload
from applications import OTTLA, SECURE, annotate, client_of, read, secret, user, write
from kube_api import GATEWAY, Object
from namespace import CLUSTER, Bed, Namespace, kafka, pool, resource

from harness.servers import Minio, started
from harness.waiting import expect, succeed, until

BACKUPS = "kafkabackups"
RESTORES = "kafkarestores"
VALUES = [str(number) for number in range(1000)]


def to_another_cluster(space: Namespace, location: Object) -> None:
    schedule = {"schedule": "* * * * *", "retention": {"keepLast": 2, "keepWithin": "1h"}}
    space.apply(resource("KafkaBackup", "often", location | schedule, api=OTTLA))
    space.apply(pool("spares", 1, cluster="spare"), kafka("spare", **SECURE))
    until("a scheduled backup", lambda: space.wait(BACKUPS, "often")["status"].get("lastSuccessfulTime"), 150)
    space.patch(BACKUPS, "often", {"spec": {"suspend": True}})
    space.apply(resource("KafkaRestore", "all", location | {"dryRun": True}, "spare", OTTLA))
    plan = space.wait(RESTORES, "all", "PlanReady")["status"]["output"]
    expect("orders" in plan and "Dry run" in plan, plan)
    space.patch(RESTORES, "all", {"spec": {"dryRun": None}})
    space.wait(RESTORES, "all")
    # The user's password has come with the backup.
    expect(read(client_of(space, "admin", "spare"), "orders", 1000) == VALUES, "the restored topic differs")
    space.kubectl("delete", "jobs", "--all")
    workload.expect_quiet(space)
    expect("all-restore" not in space.kubectl("get", "jobs"), "the restore was repeated")


def create_claim(space: Namespace) -> None:
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    space.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "disk"}, "spec": claim})


def to_a_volume(space: Namespace) -> None:
    create_claim(space)
    location = {"url": "file:///backups/a'b;$(HOME)", "volumeClaim": "disk"}
    space.apply(resource("KafkaBackup", "once", location | {"withoutSecrets": True}, api=OTTLA))
    space.wait(BACKUPS, "once")
    space.apply(resource("KafkaRestore", "one", location | {"topics": [{"name": "orders"}], "dryRun": True}, api=OTTLA))
    space.wait(RESTORES, "one", "NotReady", "JobFailed")
    space.patch(RESTORES, "one", {"spec": {"topics": [{"name": "orders", "as": "copy"}], "dryRun": None}})
    space.wait(RESTORES, "one")
    expect(read(client_of(space, "admin"), "copy", 1000) == VALUES, "the restored topic differs")


def test_backup(bed: Bed, directory: Path, stack: ExitStack) -> None:
    minio = started(stack, Minio(directory / "minio", GATEWAY))
    succeed(lambda: minio.request("PUT", "backups"))
    keys = {"AWS_ACCESS_KEY_ID": minio.KEY, "AWS_SECRET_ACCESS_KEY": minio.SECRET}
    with bed.namespace("backup") as space:
        space.apply(
            resource("KafkaTopic", "orders", {}),
            resource("KafkaUser", "admin", user("scram-sha-512")),
            secret("store", keys | {"AWS_ENDPOINT_URL": minio.url, "AWS_REGION": "us-east-1"}),
            secret("passphrase", {"it": "correct horse"}),
        )
        space.start_cluster(1, **SECURE)
        space.wait("kafkatopics", "orders")
        space.wait("kafkausers", "admin")
        expect(write(client_of(space, "admin"), "orders", *VALUES) == "ok", "cannot write")
        to_a_volume(space)
        secrets = {"credentialsSecret": "store", "passphraseSecret": {"name": "passphrase", "key": "it"}}
        to_another_cluster(space, {"url": "s3://backups/kafka", **secrets})


def test_retention(bed: Bed) -> None:
    """A job prunes only if it has stored a backup, even one in which a topic has failed."""
    location = {"url": "file:///backups", "volumeClaim": "disk"}
    with bed.namespace("retention") as space:
        create_claim(space)
        space.start_cluster(1)
        for name in ("first", "second"):
            space.apply(resource("KafkaBackup", name, location, api=OTTLA))
            space.wait(BACKUPS, name)
        oldest = space.get(BACKUPS, "first")["status"]["output"].splitlines()[-1].split()[0]
        pruning = location | {"retention": {"keepLast": 1}}
        annotate(space, "kafkas", CLUSTER, "strimzi.io/pause-reconciliation", "true")
        space.wait("kafkas", CLUSTER, "ReconciliationPaused")
        space.kubectl("delete", "pod", *space.nodes())
        space.apply(resource("KafkaBackup", "third", pruning, api=OTTLA))
        until("an attempt fails", lambda: any(it["status"]["phase"] == "Failed" for it in space.all("pods")), 180)
        space.kubectl("delete", BACKUPS, "third", "--cascade=foreground")
        annotate(space, "kafkas", CLUSTER, "strimzi.io/pause-reconciliation", None)
        workload.wait_for_nodes(space, 1)
        space.apply(resource("KafkaBackup", "fourth", pruning, api=OTTLA))
        pruned = space.wait(BACKUPS, "fourth")["status"]["output"]
        expect(oldest in pruned, f"the failed job has deleted backup {oldest}: {pruned}")
        script = space.all("pods", "strimzi.io/kind=KafkaBackup")[0]["spec"]["containers"][0]["command"][2]
        partial = 'KEEP_LAST=1; ottla() { echo "$2"; [ "$2" = prune ]; }; set -- create'
        steps = space.run_pod("partial", "sh", "-c", f"{partial}; ({script}); echo $?").split()
        expect(steps == ["create", "prune", "1"], f"after a backup with a failed topic: {steps}")
