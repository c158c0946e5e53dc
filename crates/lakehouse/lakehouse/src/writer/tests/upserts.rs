//! Changes that only timestamps put in order, values that are left out, and the memory budget.

use client_core::ProducerRecord;
use serde_json::json;

use super::world::{REBUILD, SECOND, SKIP, UNAVAILABLE, event, record, run, table_config};
use crate::Request;

/// The column `n` has the timestamp.
fn put(partition: i32, timestamp: i64, id: i64) -> ProducerRecord {
    record(
        partition,
        timestamp,
        id,
        Some(event("u", &json!({"id": id, "n": timestamp, "doc": "text"}))),
    )
}

fn truncate(partition: i32, timestamp: i64) -> ProducerRecord {
    ProducerRecord { key: None, ..record(partition, timestamp, 0, Some(event("t", &json!(null)))) }
}

#[test]
fn offsets_order_a_partition_and_timestamps_order_partitions() {
    run(1, async |world| {
        let writer = world.start(Request::default());
        world
            .produce([
                put(0, 15, 1),
                put(1, 11, 1),
                put(0, 25, 2),
                put(0, 35, 3),
                record(0, 45, 4, None),
                put(0, 55, 5),
            ])
            .await;
        assert_eq!(world.settle(&writer).await, Ok(vec![15, 25, 35, 55]));
        world.produce([put(0, 21, 2), put(1, 31, 3), put(1, 41, 4), put(1, 59, 5)]).await;
        assert_eq!(world.settle(&writer).await, Ok(vec![15, 21, 35, 59]));
    });
}

#[test]
fn a_truncate_removes_the_earlier_rows_of_all_partitions() {
    run(2, async |world| {
        world.produce([put(1, 1, 1), put(1, 6, 2)]).await;
        world.write(Request::default()).await.unwrap();
        world.produce([truncate(0, 5), put(0, 5, 3)]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![5, 6]));
        world.produce([put(2, 4, 4), put(2, 7, 5)]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![5, 6, 7]));
        assert_eq!(world.write(REBUILD).await, Ok(vec![5, 6, 7]));
        world.produce([truncate(0, 7)]).await;
        world.stops_with("order is not known").await;
        assert_eq!(world.write(SKIP).await, Ok(vec![7]));
    });
}

#[test]
fn an_unavailable_value_without_an_earlier_row_is_reported() {
    run(3, async |world| {
        world.settings.config = table_config(&[("iceberg.errors", "table")]);
        world.produce([put(0, 1, 1)]).await;
        world.write(Request::default()).await.unwrap();
        let partial = |id| {
            record(0, 2, id, Some(event("c", &json!({"id": id, "n": id, "doc": UNAVAILABLE}))))
        };
        world.produce([record(0, 2, 1, None), partial(1), partial(2)]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![1, 2]));
        assert_eq!(world.column("t_errors", "_kafka.offset").await, [2, 3]);
    });
}

#[test]
fn an_unavailable_value_that_the_earlier_row_lacks_is_reported() {
    run(3, async |world| {
        world.settings.config = table_config(&[("iceberg.errors", "table")]);
        world.produce([put(0, 1, 1)]).await;
        world.write(Request::default()).await.unwrap();
        let update = event("u", &json!({"id": 1, "n": 2, "added": UNAVAILABLE}));
        world.produce([record(0, 2, 1, Some(update))]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![2]));
        assert_eq!(world.column("t_errors", "_kafka.offset").await, [1]);
        // The earlier row is in the same commit.
        let update = event("u", &json!({"id": 3, "n": 4, "added": UNAVAILABLE}));
        world.produce([put(0, 3, 3), record(0, 4, 3, Some(update))]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![2, 4]));
        assert_eq!(world.column("t_errors", "_kafka.offset").await, [1, 3]);
    });
}

#[test]
fn keys_beyond_the_budget_move_to_the_disk() {
    run(4, async |world| {
        world.memory_bytes = 2 << 20;
        world.produce((0..8_000).map(|n| put(0, n, n * 7 % 5_000))).await;
        let writer = world.start(Request::default());
        for _ in 0..2_000 {
            world.env.sleep(SECOND / 1000).await;
            assert!(writer.shared.memory_used() < world.memory_bytes);
        }
        assert_eq!(world.settle(&writer).await, Ok((3_000..8_000).collect()));
        assert!(world.directory.path().join("writer0/index").exists());
    });
}

#[test]
fn a_delete_outlives_its_writer() {
    run(5, async |world| {
        world.produce([put(1, 10, 9), record(1, 20, 1, None), record(1, 40, 2, None)]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![10]));
        let writer = world.start(Request::default());
        world.produce([put(0, 39, 2)]).await;
        assert_eq!(world.settle(&writer).await, Ok(vec![10]));
        // An even older record makes the writer look further back.
        world.produce([put(2, 19, 1), put(2, 41, 2)]).await;
        assert_eq!(world.settle(&writer).await, Ok(vec![10, 41]));
    });
}

#[test]
fn a_delete_before_the_first_row_counts() {
    run(6, async |world| {
        world.produce([record(0, 20, 1, None), put(1, 10, 1), put(1, 11, 2)]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![11]));
    });
}

/// An update of the key 1 that leaves `doc` as it is.
fn touch(partition: i32, timestamp: i64) -> ProducerRecord {
    let row = json!({"id": 1, "n": timestamp, "doc": UNAVAILABLE});
    record(partition, timestamp, 1, Some(event("u", &row)))
}

#[test]
fn a_value_that_was_copied_past_an_unread_change_stops_the_table() {
    let commits = [
        [vec![touch(1, 30)], vec![put(0, 20, 1)]],
        [vec![], vec![touch(1, 30), put(2, 20, 1)]],
        [vec![put(1, 25, 1)], vec![put(0, 20, 1), touch(1, 30)]],
    ];
    for [first, second] in commits {
        run(7, async move |world| {
            world.produce([put(0, 10, 1)].into_iter().chain(first)).await;
            world.write(Request::default()).await.unwrap();
            world.produce(second).await;
            world.stops_with("updates leave out column doc").await;
            assert_eq!(world.write(SKIP).await, Ok(vec![30]));
        });
    }
}

#[test]
fn a_late_change_that_no_row_has_needed_is_dropped() {
    run(8, async |world| {
        world.produce([put(0, 10, 1), touch(1, 30), put(1, 50, 2)]).await;
        world.write(Request::default()).await.unwrap();
        world.produce([touch(0, 20), put(0, 40, 2)]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![30, 50]));
    });
}

#[test]
fn a_value_is_not_copied_past_a_null_in_the_same_commit() {
    run(9, async |world| {
        world.settings.config = table_config(&[("iceberg.errors", "table")]);
        world.produce([put(0, 1, 1)]).await;
        world.write(Request::default()).await.unwrap();
        let null = event("u", &json!({"id": 1, "n": 2, "doc": null}));
        world.produce([record(0, 2, 1, Some(null)), touch(0, 3)]).await;
        assert_eq!(world.write(Request::default()).await, Ok(vec![3]));
        assert_eq!(world.column("t_errors", "_kafka.offset").await, [2]);
    });
}

#[test]
fn a_bad_record_with_a_key_stops_the_table() {
    let misfit = event("u", &json!({"id": 1, "n": "n/a"}));
    let incomplete = event("u", &json!({"id": 1, "n": 2, "added": UNAVAILABLE}));
    for (value, reason, rows) in [
        ("{".to_owned(), "cannot be decoded", vec![1]),
        (misfit, "field n has a value that does not fit", vec![1]),
        (incomplete, "added", vec![2]),
    ] {
        run(10, async move |world| {
            let keyless = ProducerRecord { key: None, ..record(1, 2, 0, Some("{".to_owned())) };
            world.produce([put(0, 1, 1)]).await;
            world.write(Request::default()).await.unwrap();
            world.produce([keyless]).await;
            assert_eq!(world.write(Request::default()).await, Ok(vec![1]));
            world.produce([record(0, 2, 1, Some(value))]).await;
            world.stops_with(reason).await;
            assert_eq!(world.write(SKIP).await, Ok(rows));
            assert_eq!(world.column("t_errors", "_kafka.offset").await, [0, 1]);
        });
    }
}
