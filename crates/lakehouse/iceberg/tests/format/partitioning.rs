//! Transforms, and the evolution of partition specs.

use iceberg::Value::{Int32, Int64, Null};
use iceberg::value::{decimal, decimal_size};
use iceberg::{Commit, Error, Field, PartitionBy, Partitioner, Schema, Type, Value};

use crate::fixture::{Table, schema};

const MONEY: Type = Type::Decimal { precision: 4, scale: 2 };
/// 2017-11-16T22:31:08.
const MICROS: i64 = 1_510_871_468_000_000;

fn transform(by: &str, ty: Type, value: Value) -> Result<Value, Error> {
    let schema = Schema::new(vec![Field::optional(1, "c", ty)]);
    let spec = by.parse::<PartitionBy>()?.bind(&schema)?;
    Ok(Partitioner::new(&spec, &schema)?.partition(&[value])?.0.remove(0))
}

fn bytes(bytes: &[u8]) -> Value {
    Value::Bytes(bytes.to_vec().into())
}

#[test]
fn buckets_have_the_hashes_of_the_specification() {
    let uuid = 0xf79c_3e09_677c_4bbd_a479_3f34_9cb7_85e7_u128.to_be_bytes();
    for (ty, value, hash) in [
        (Type::Int, Int32(34), 2_017_239_379),
        (Type::Long, Int64(34), 2_017_239_379),
        (MONEY, decimal(1420), -500_754_589),
        (Type::Date, Int32(17_486), -653_330_422),
        (Type::Time, Int64(81_068_000_000), -662_762_989),
        (Type::Timestamp, Int64(MICROS), -2_047_944_441),
        (Type::Timestamptz, Int64(MICROS + 1), -1_207_196_810),
        (Type::String, Value::text("iceberg"), 1_210_000_089),
        (Type::Uuid, bytes(&uuid), 1_488_055_340),
        (Type::Binary, bytes(&[0, 1, 2, 3]), -188_683_207),
    ] {
        assert_eq!(transform("bucket(2147483647, c)", ty, value), Ok(Int32(hash & i32::MAX)));
    }
}

#[test]
fn times_and_truncations_round_down() {
    for (by, expected) in
        [("year(c)", 47), ("month(c)", 574), ("day(c)", 17_486), ("hour(c)", 419_686)]
    {
        for (value, expected) in
            [(Int64(MICROS), Int32(expected)), (Int64(-1), Int32(-1)), (Null, Null)]
        {
            assert_eq!(transform(by, Type::Timestamp, value), Ok(expected), "{by}");
        }
    }
    for (by, ty, value, expected) in [
        ("month(c)", Type::Date, Int32(-32), Int32(-2)),
        ("year(c)", Type::Date, Int32(i32::MAX), Int32(5_879_610)),
        ("truncate(10, c)", Type::Int, Int32(-1), Int32(-10)),
        ("truncate(10, c)", Type::Long, Int64(1), Int64(0)),
        ("truncate(50, c)", MONEY, decimal(1065), decimal(1050)),
        ("truncate(2, c)", Type::String, Value::text("é😀x"), Value::text("é😀")),
        ("truncate(2, c)", Type::Binary, bytes(b"abc"), bytes(b"ab")),
    ] {
        assert_eq!(transform(by, ty, value), Ok(expected), "{by}");
    }
}

#[test]
fn what_has_no_partition_is_rejected() {
    for (by, ty, value, message) in [
        ("hour(c)", Type::Timestamp, Int64(i64::MAX), "out of range"),
        ("truncate(10, c)", Type::Int, Int32(i32::MIN), "out of range"),
        ("truncate(10, c)", MONEY, decimal(-9999), "out of range"),
        ("hour(c)", Type::Date, Null, "column c of type date cannot"),
        ("bucket(2, c)", Type::Double, Null, "cannot be partitioned"),
        ("c", Type::list(2, Type::Int), Null, "cannot be partitioned"),
        ("c.element", Type::list(2, Type::Int), Null, "no column c.element"),
        ("day(c), year(c)", Type::Date, Null, "already partitioned"),
    ] {
        assert!(transform(by, ty, value).unwrap_err().to_string().contains(message), "{by}");
    }
}

#[test]
fn decimals_have_the_fewest_bytes() {
    let expected: [&[u8]; 5] = [&[0], &[127], &[0, 128], &[128], &[255, 127]];
    assert_eq!([0, 127, 128, -128, -129].map(decimal), expected.map(bytes));
    assert_eq!([2, 3, 9, 10, 18, 19, 38].map(decimal_size), [1, 2, 4, 5, 8, 9, 16]);
}

#[test]
fn a_changed_setting_reuses_equivalent_fields_and_specs() {
    let mut table = Table::new("day(meta.at)");
    for (by, updates, spec_id, fields) in [
        ("days(meta.at)", 0, 0, vec![(1000, "_meta_at_day")]),
        ("id, day(meta.at)", 2, 1, vec![(1001, "id"), (1000, "_meta_at_day")]),
        ("none", 2, 2, vec![]),
        ("bucket(8, id)", 2, 3, vec![(1002, "_id_bucket_8")]),
        ("day(meta.at)", 1, 0, vec![(1000, "_meta_at_day")]),
    ] {
        let mut commit = Commit::new(&table.metadata);
        commit.set_partitioning(&table.metadata, &by.parse().unwrap()).unwrap();
        table.apply(&commit).unwrap();
        let spec = table.metadata.spec();
        assert_eq!((commit.updates.len(), spec.spec_id), (updates, spec_id), "{by}");
        assert!(spec.fields.iter().map(|it| (it.field_id, it.name.as_str())).eq(fields), "{by}");
    }
    let (mut commit, mut schema) = (Commit::new(&table.metadata), schema());
    schema.fields.push(Field::optional(99, "_id_bucket_8", Type::Int));
    commit.set_schema(&table.metadata, schema);
    assert!(table.apply(&commit).unwrap_err().to_string().contains("name of a partition field"));
}
