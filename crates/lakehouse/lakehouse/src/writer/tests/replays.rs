//! Rejected records become rows once, and replace no later change.

use iceberg::{Commit, FileChanges};
use iceberg_catalog::Fault;
use serde_json::json;
use table_admin::Replay;

use super::gaps::numbers;
use super::world::{SECOND, SKIP, World, record, run, table_config};
use crate::Request;
use crate::progress::{OFFSETS, Progress};

/// Rejects all records, since there is no Schema Registry. Later writers read JSON.
async fn reject_all(world: &mut World) {
    world.settings.config = table_config(&[("iceberg.value.format", "registry")]);
    let _writer = world.start(SKIP);
    world.env.sleep(10 * SECOND).await;
    world.settings.config = table_config(&[]);
}

/// Returns the column `n`, and the number of records that are still rejected.
async fn replay(world: &World) -> (Vec<i64>, u64) {
    let writer = world.start(Request { replay: true, ..Request::default() });
    world.env.sleep(10 * SECOND).await;
    let rows = world.settle(&writer).await.unwrap();
    let Replay { remaining, .. } = writer.status.lock().replay.unwrap();
    assert_eq!(world.column("t_errors", "_kafka.offset").await.len() as u64, remaining);
    (rows, remaining)
}

#[test]
fn expired_records_are_replayed_once() {
    for fault in [Fault::None, Fault::LoseResponse, Fault::Delay] {
        run(1, async |world| {
            world.produce(numbers(0..6).chain([record(0, 9, 9, Some("{".to_owned()))])).await;
            reject_all(world).await;
            let expired = [((world.settings.topic.clone(), 0), 2)];
            world.admin.delete_records(expired.into()).await.unwrap();
            assert_eq!(world.write(Request::default()).await, Ok(vec![1, 2, 4, 5]));
            world.catalog.fail_commit(fault);
            for _ in 0..2 {
                assert_eq!(replay(world).await, ((0..6).collect(), 1));
            }
        });
    }
}

#[test]
fn a_replayed_upsert_undoes_no_later_change() {
    run(2, async |world| {
        world.settings.is_compacted = true;
        let put = |id, n: Option<i64>| record(0, 5, id, n.map(|n| json!({"n": n}).to_string()));
        world.produce((0..4).map(|id| put(id, Some(id)))).await;
        reject_all(world).await;
        world.write(Request::default()).await.unwrap();
        // Now only the errors table has the records.
        let mut table = world.table("t").await.unwrap();
        let summary = [(OFFSETS.into(), Progress::of(&table.metadata).unwrap().to_json())].into();
        let mut changes = FileChanges { remove_all: true, summary, ..FileChanges::default() };
        table.commit_files(Commit::new(&table.metadata), &mut changes).await.unwrap();
        world.admin.delete_records([((world.settings.topic.clone(), 0), 1)].into()).await.unwrap();
        world.produce([put(1, Some(10)), put(2, None)]).await;
        assert_eq!(replay(world).await, (vec![3, 10], 1));
    });
}

#[test]
fn a_delete_removes_the_earlier_bad_records_of_its_key() {
    run(3, async |world| {
        world.settings.is_compacted = true;
        world.settings.config = table_config(&[("iceberg.errors", "table")]);
        let put = |id, value: Option<&str>| record(0, 5, id, value.map(str::to_owned));
        let (writer, bad) = (world.start(Request::default()), Some("{"));
        for (records, offsets) in [
            (vec![put(0, Some(r#"{"n":0}"#)), put(1, bad), put(2, bad)], [1, 2]),
            (vec![put(1, None), put(1, bad)], [2, 4]),
            (vec![put(3, bad), put(3, None)], [2, 4]),
        ] {
            world.produce(records).await;
            assert_eq!(world.settle(&writer).await, Ok(vec![0]));
            assert_eq!(world.column("t_errors", "_kafka.offset").await, offsets);
        }
    });
}
