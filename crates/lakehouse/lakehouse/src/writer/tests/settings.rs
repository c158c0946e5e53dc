//! What the settings of a topic do to its table.

use client_core::ProducerRecord;
use serde_json::json;

use super::world::{SECOND, record, run, table_config};
use crate::Request;

/// All have the same key.
fn number(n: i64) -> ProducerRecord {
    record(0, n, 1, Some(json!({"n": n}).to_string()))
}

#[test]
fn the_mode_overrides_the_cleanup_policy() {
    for (mode, is_compacted, rows) in [("append", true, vec![0, 1]), ("upsert", false, vec![1])] {
        run(1, async |world| {
            world.settings.is_compacted = is_compacted;
            world.settings.config = table_config(&[("iceberg.mode", mode)]);
            world.produce((0..2).map(number)).await;
            assert_eq!(world.write(Request::default()).await.unwrap(), rows);
        });
    }
}

#[test]
fn each_table_partition_has_its_own_file() {
    for (terms, files) in [("none", 1), ("truncate(2, n)", 3)] {
        run(2, async |world| {
            world.settings.config = table_config(&[("iceberg.partition.by", terms)]);
            world.produce((0..6).map(number)).await;
            world.write(Request::default()).await.unwrap();
            assert_eq!(world.table("t").await.unwrap().files.data_files().count(), files);
        });
    }
}

#[test]
fn only_maintenance_expires_snapshots_and_only_old_ones() {
    for (enable, retention, expires) in
        [("true", "0", true), ("false", "0", false), ("true", "3600000", false)]
    {
        run(3, async |world| {
            world.settings.config = table_config(&[
                ("iceberg.maintenance.enable", enable),
                ("iceberg.snapshot.retention.ms", retention),
            ]);
            let writer = world.start(Request::default());
            for n in 0..14 {
                world.produce([number(n)]).await;
                world.settle(&writer).await.unwrap();
            }
            world.env.sleep(70 * SECOND).await;
            let kept = world.table("t").await.unwrap().metadata.snapshots.len();
            assert_eq!(kept < 14, expires, "{enable}, {retention}: {kept} snapshots");
        });
    }
}
