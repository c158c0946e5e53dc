//! A record without a time is a bad record.

use streams_core::RawRecord;

use crate::world::World;

#[test]
fn a_negative_timestamp_fails_a_query_unless_that_has_a_dead_letter_topic() {
    let mut world = World::new();
    for statement in [
        "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');",
        "CREATE STREAM tolerant WITH (DEAD_LETTER_TOPIC='rejects') AS SELECT n FROM s;",
        "CREATE STREAM strict AS SELECT n FROM s;",
    ] {
        world.execute(statement).expect(statement);
    }
    let value = Some(r#"{"n": 1}"#.into());
    world.append("s", RawRecord { value, timestamp: -1, ..RawRecord::default() });
    let error = world.settle().expect_err("a query fails");
    assert!(error.contains("STRICT") && error.contains("negative timestamp"), "{error}");
    assert_eq!(world.topics["rejects"].records.len(), 1);
}
