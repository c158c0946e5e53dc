"""The sinks for object stores, Redis and Cassandra against real servers, on loopback.

stores.py [SCENARIO ...]

s3               MinIO with TLS: formats and codecs, keys and headers, encryption, Object Lock, replays
aws-credentials  MinIO with an assumed role, a renewed profile, and mocks of the AWS credential services
azure            Azurite, with an account key and a shared access signature
gcs              a mock that verifies the service account's token; no server of GCS can be had
redis            a master and its replica with mTLS and an ACL user, through a failover that loses writes
redis-sentinel   a failover by Sentinel
redis-cluster    three masters with mTLS, while a slot moves and a master is killed
cassandra        two nodes: types, errors, TLS, and the death of the only contact point

The variable OTTLA names the binary. After a failure, the directory with the logs is kept.
"""

import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from harness import nodes

HERE = pathlib.Path(__file__).resolve().parent
PACKAGES = "azure-storage-blob==12.* boto3==1.* cassandra-driver==3.* fastavro pyarrow"


def enter_virtual_environment() -> None:
    folder = nodes.CACHE / "stores-python"
    stamp, python = folder / ".prepared", folder / "bin" / "python"
    if not stamp.exists() or stamp.read_text() != PACKAGES:
        subprocess.run([sys.executable, "-m", "venv", "--clear", folder], check=True)
        subprocess.run([python, "-m", "pip", "install", "-q", *PACKAGES.split()], check=True)
        stamp.write_text(PACKAGES)
    if pathlib.Path(sys.prefix).resolve() != folder.resolve():
        os.execv(python, [str(python), *sys.argv])


def main() -> None:
    enter_virtual_environment()
    sys.path[:0] = [str(HERE / name) for name in ("stores", "sinks", "cdc")]
    import cassandra_sink
    import object_sinks
    import redis_sink
    from store_harness import Harness

    scenarios = {**object_sinks.SCENARIOS, **redis_sink.SCENARIOS, "cassandra": cassandra_sink.scenario}
    names = sys.argv[1:] or list(scenarios)
    if unknown := [name for name in names if name not in scenarios]:
        sys.exit(f"unknown scenario {', '.join(unknown)}; choose from {', '.join(scenarios)}")
    # Nothing may find this host's cloud credentials, or ask a real metadata service.
    for name in [name for name in os.environ if name.startswith(("AWS_", "AZURE_", "GOOGLE_"))]:
        del os.environ[name]
    os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_SHARED_CREDENTIALS_FILE=os.devnull,
                      AWS_CONFIG_FILE=os.devnull)
    for name in names:
        directory = pathlib.Path(tempfile.mkdtemp(prefix="ottla-"))
        print(f"{name}: logs in {directory}", flush=True)
        with contextlib.ExitStack() as stack:
            scenarios[name](Harness(directory, stack))
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main()
