//! Key rotation for remote segments.

use object_storage::{ErrorKind, Fault, Operation};

use super::owners::A_WHILE;
use super::*;

const V1: &str = "k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const V2: &str = "k:2=BAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";
const OLDEST: &str = "oldest_key_version{key=\"k\"}";

#[test]
fn an_old_key_version_is_reported_until_no_remote_segment_needs_it() {
    let settings = &[("encryption.key.file", "/keys"), ("encryption.key.check.interval.ms", "500")];
    on_cluster(1, settings, async |world| {
        let set = |files: env::Files, keys: &str| {
            files.write_atomically("/keys", keys.as_bytes()).unwrap()
        };
        set(world.hosts[0].disk().files(), V1);
        world.create(&[&[1]], &[("encryption.key", "k")]).await;
        world.env.sleep(A_WHILE).await;
        world.produce(0..102).await;
        world.until_offset(EARLIEST_LOCAL, 100).await;
        world.store.inject(Operation::Write, Fault::Fail(ErrorKind::Unavailable), 100);
        set(world.hosts[0].disk().files(), &[V1, V2].concat());
        world.env.sleep(A_WHILE).await;
        assert_eq!(world.metric(OLDEST).await, 1.0);

        // A missing manifest holds back the metric, but not the other segments.
        let key = world.remote_segments()[0].replace(".log", ".rsm-manifest");
        let manifest = world.store.remove(&key).unwrap();
        world.store.heal();
        let is_old = |key: &String| {
            String::from_utf8_lossy(&world.store.object(key).unwrap()).contains("file:v1:")
        };
        world.until(async || !world.objects().iter().any(is_old)).await;
        assert_eq!(world.metric(OLDEST).await, 1.0);
        world.store.store(&world.env).put(&key, manifest).await.unwrap();
        world.until(async || world.metric(OLDEST).await == 2.0).await;
        world.while_stopped(|files| set(files, V2)).await;
        assert_eq!((world.read().await, world.metric(OLDEST).await), (numbers(0..102), 2.0));
    });
}
