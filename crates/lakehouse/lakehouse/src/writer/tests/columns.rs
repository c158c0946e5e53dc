//! Columns that are declared, appear late, or change their type while the table has rows.

use bytes::Bytes;
use client_core::ProducerRecord;
use iceberg::Value;

use super::world::{World, record, rows, run, table_config};
use crate::Request;

fn priced(n: i64, price: &str) -> ProducerRecord {
    record(0, n, n, Some(format!(r#"{{"n":{n},"price":{price}}}"#)))
}

/// In the order of `n`.
async fn column(world: &World, name: &str) -> Vec<Value> {
    let found = rows(&world.table("t").await.unwrap(), &["n", name]).await;
    found.into_iter().map(|mut row| row.remove(1)).collect()
}

#[test]
fn a_fraction_rewrites_the_column_also_after_a_rollback() {
    for mode in ["append", "upsert"] {
        run(1, async |world| {
            world.settings.config =
                table_config(&[("iceberg.mode", mode), ("iceberg.maintenance.enable", "false")]);
            for (n, price) in [(0, "10"), (1, "10.5")] {
                world.produce([priced(n, price)]).await;
                world.write(Request::default()).await.unwrap();
            }
            assert_eq!(column(world, "price").await, [10.0, 10.5].map(Value::Float64));
            world.roll_back(2).await;
            world.write(Request::default()).await.unwrap();
            assert_eq!(column(world, "price").await, [10.0, 10.5].map(Value::Float64));
        });
    }
}

#[test]
fn the_first_records_widen_a_column_until_it_holds_them_all() {
    run(2, async |world| {
        let writer = world.start(Request::default());
        for (n, price) in [(0, "true"), (1, "5"), (2, "6")] {
            world.produce([priced(n, price)]).await;
            world.settle(&writer).await.unwrap();
        }
        assert_eq!(column(world, "price").await, ["true", "5", "6"].map(Value::text));
        assert_eq!(writer.status.lock().rest_records, 0);
    });
}

#[test]
fn a_declaration_creates_the_table_and_converts_its_rows() {
    run(3, async |world| {
        world.settings.config = table_config(&[("iceberg.columns", "n long")]);
        assert_eq!(world.write(Request::default()).await, Ok(Vec::new()));
        world.produce([priced(0, "1.25")]).await;
        world.write(Request::default()).await.unwrap();
        world.settings.config = table_config(&[("iceberg.columns", "price decimal(9,2)")]);
        world.write(Request::default()).await.unwrap();
        assert_eq!(column(world, "price").await, [iceberg::value::decimal(125)]);
        assert_eq!(
            world.table("t").await.unwrap().metadata.spec().fields[0].name,
            "_timestamp_day"
        );
    });
}

#[test]
fn a_partition_column_may_appear_later() {
    run(4, async |world| {
        world.settings.config = table_config(&[("iceberg.partition.by", "price")]);
        let writer = world.start(Request::default());
        for (n, price, fields) in [(0, "null", 0), (1, "5", 1)] {
            world.produce([priced(n, price)]).await;
            world.settle(&writer).await.unwrap();
            assert_eq!(world.table("t").await.unwrap().metadata.spec().fields.len(), fields);
            assert_eq!(writer.status.lock().notice.is_some(), fields == 0);
        }
    });
}

#[test]
fn text_keys_keep_their_rows_when_a_binary_one_follows() {
    run(5, async |world| {
        world.settings.config =
            table_config(&[("iceberg.mode", "upsert"), ("iceberg.key.format", "auto")]);
        let writer = world.start(Request::default());
        for (n, key) in [(0, b"a"), (1, b"\xff"), (2, b"a")] {
            world
                .produce([ProducerRecord { key: Some(Bytes::from_static(key)), ..priced(n, "1") }])
                .await;
            world.settle(&writer).await.unwrap();
        }
        assert_eq!(world.column("t", "n").await, [1, 2]);
    });
}
