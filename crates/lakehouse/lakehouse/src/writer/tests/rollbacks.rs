//! Another program commits, and expires the snapshots between its own and the writer's.

use iceberg::{Commit, MAIN, Properties, RefKind, Snapshot, SnapshotRef, TAG, Update};

use super::gaps::numbers;
use super::model::rewrite;
use super::world::{SKIP, World, run};
use crate::Request;

/// Leaves only the tag, and a snapshot without offsets that has rewritten a file.
async fn compact_and_expire(world: &World) {
    let table = world.table("t").await.unwrap();
    let tag = table.metadata.refs[TAG].clone();
    rewrite(table).await.unwrap();
    let mut table = world.table("t").await.unwrap();
    let parent = table.metadata.current_snapshot().unwrap().clone();
    let snapshot = Snapshot {
        snapshot_id: 1,
        parent_snapshot_id: Some(parent.snapshot_id),
        sequence_number: parent.sequence_number + 1,
        summary: Properties::new(),
        ..parent
    };
    let all = table.metadata.snapshots.iter().map(|it| it.snapshot_id);
    let snapshot_ids = all.filter(|id| *id != tag.snapshot_id).collect();
    let mut commit = Commit::new(&table.metadata);
    commit.updates.extend([
        Update::AddSnapshot { snapshot },
        Update::SetSnapshotRef {
            ref_name: MAIN.to_owned(),
            reference: SnapshotRef::new(RefKind::Branch, 1),
        },
        Update::SetSnapshotRef { ref_name: TAG.to_owned(), reference: tag },
        Update::RemoveSnapshots { snapshot_ids },
    ]);
    _ = table.commit(&commit).await;
    assert_eq!(world.table("t").await.unwrap().metadata.snapshots.len(), 2);
}

#[test]
fn the_rows_tell_a_rollback_from_a_compaction() {
    for (is_rolled_back, restarts) in [(false, false), (false, true), (true, false), (true, true)] {
        run(1, async |world| {
            world.produce(numbers(0..3)).await;
            world.write(Request::default()).await.unwrap();
            world.produce(numbers(3..4)).await;
            let mut writer = world.start(Request::default());
            world.settle(&writer).await.unwrap();
            world.roll_back(is_rolled_back.into()).await;
            Box::pin(compact_and_expire(world)).await;
            if restarts {
                writer = world.start(Request::default());
            }
            world.produce(numbers(4..5)).await;
            let settled = world.settle(&writer).await;
            if is_rolled_back {
                assert!(settled.unwrap_err().contains("whether this was a rollback"));
                assert_eq!(world.write(SKIP).await, Ok(vec![0, 1, 2, 4]));
            } else {
                assert_eq!(settled, Ok((0..5).collect()));
            }
        });
    }
}
