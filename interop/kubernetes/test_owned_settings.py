"""A KafkaTopic leaves alone what the cluster itself puts on a topic."""

import base64
import os

from applications import read, secret, warnings, write
from namespace import CLUSTER, Bed, kafka, pool, resource
from workload import TOPIC, client, topic_setting

from harness.waiting import expect, until


def test_encrypted_mirror(bed: Bed) -> None:
    template = {
        "pod": {"volumes": [{"name": "keys", "secret": {"secretName": "keys"}}]},
        "kafkaContainer": {"volumeMounts": [{"name": "keys", "mountPath": "/mnt/keys"}]},
    }
    config = {"encryption.key.file": "/mnt/keys/keys", "default.encryption.key": "all"}
    with bed.namespace("owned") as space:
        space.apply(secret("keys", {"keys": f"all:1={base64.b64encode(os.urandom(32)).decode()}"}))
        space.apply(pool("sources", 1, cluster="source"), kafka("source"))
        space.apply(resource("KafkaTopic", "original", {"topicName": TOPIC, "config": {"retention.ms": -1}}, "source"))
        space.start_cluster(1, config=config, template=template)
        space.wait("kafkatopics", "original")
        pod, source = f"{CLUSTER}-nodes-0", space.bootstrap(cluster="source")
        space.ottla(pod, "mirror", "create", "dr", "--from", source)
        expect(write(client(space, bootstrap_servers=source), TOPIC, "1") == "ok", "cannot write")
        read(client(space), TOPIC, 1)
        space.apply(resource("KafkaTopic", TOPIC, {"partitions": 2}))
        expect("mirror link dr" in warnings(space.wait("kafkatopics", TOPIC, seconds=30)), "no warning")
        expect(topic_setting(space, "retention.ms") == "-1", "the source's retention was removed")
        expect(write(client(space, bootstrap_servers=source), TOPIC, "2") == "ok", "cannot write")
        expect(read(client(space), TOPIC, 2) == ["1", "2"], "the topic does not follow its source")
        space.ottla(pod, "mirror", "promote", "dr", "--no-fence", "--execute")
        space.patch("kafkatopics", TOPIC, {"spec": {"config": {"retention.ms": 10**9}}})
        until("the promoted topic follows its resource", lambda: topic_setting(space, "retention.ms") == str(10**9))
        expect(topic_setting(space, "encryption.key") == "all", "the topic has no key")
