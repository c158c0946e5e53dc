//! An ID keeps its meaning, although the topic is compacted and read again after every change.

use super::*;
use crate::draft::Draft;
use crate::error::Error;
use crate::state::State;
use crate::stored::{Key, Level, Mode, Record, Value};

/// Keys and values, without tombstones.
#[derive(Default)]
struct Topic(Vec<(String, String)>);

impl Topic {
    fn state(&self) -> State {
        let mut state = State::default();
        for (text, value) in &self.0 {
            let key = Key::read(text.as_bytes()).unwrap().unwrap();
            let value = Value::read(&key, value.as_bytes()).unwrap();
            state.note_spelling(&key, text.as_bytes(), true);
            state.apply(key, value, 0);
        }
        state
    }

    fn write(&mut self, records: Vec<Record>) {
        for Record { key, value } in self.state().with_id_records(records) {
            self.0.retain(|it| it.0 != key.write(false));
            self.0.extend(value.map(|value| (key.write(false), value.write(&key))));
        }
    }

    /// With an ID, this imports version 1.
    fn register(&mut self, subject: &str, kind: &str, id: Option<i32>) -> Result<i32, Error> {
        let mode = id.map(|_| Mode::Import);
        self.write(set_mode(&self.state(), Some(subject), mode, true)?);
        let (schema, version) = (format!("\"{kind}\""), i32::from(id.is_some()));
        let draft = Draft { schema, id, version, ..Draft::default() };
        let how = Registering { normalize: false, force: false, default_level: Level::None };
        let Registered { records, value, .. } = register(&self.state(), subject, draft, how)?;
        self.write(records);
        Ok(value.id)
    }

    fn erase(&mut self, subject: &str) {
        for permanent in [false, true] {
            self.write(delete_subject(&self.state(), subject, permanent).unwrap().0);
        }
    }

    fn begin_range(&mut self, id: i32) {
        self.write(vec![Record { key: Key::ReservedIds, value: Some(Value::ReservedIds(id)) }]);
    }

    fn kind(&self, id: i32, subject: &str) -> Option<String> {
        self.state().by_id(id, Some(subject)).map(|it| it.schema.replace('"', ""))
    }
}

#[test]
fn the_id_of_a_deleted_schema_is_neither_assigned_nor_imported_for_another() {
    let mut topic = Topic::default();
    topic.register("a", "int", None).unwrap();
    topic.register(":.team:a", "string", None).unwrap();
    topic.erase("a");
    assert_eq!(topic.kind(1, "a"), None);
    assert_eq!(topic.register("b", "long", None).unwrap(), 2);
    assert!(matches!(topic.register("c", "bytes", Some(1)), Err(Error::NotPermitted(_))));
    assert_eq!(topic.register("c", "int", Some(1)).unwrap(), 1);
}

#[test]
fn a_lost_id_is_not_taken_from_another_context() {
    let mut topic = Topic::default();
    for (subject, kind) in [("a", "int"), (":.t:a", "int"), (":.t:a", "long"), (":.t:b", "long")] {
        topic.register(subject, kind, None).unwrap();
    }
    assert_eq!(topic.kind(2, "a").unwrap(), "long");
    topic.begin_range(5_000);
    assert_eq!(topic.kind(2, "a"), None);
    assert_eq!(topic.kind(2, ":.t:a").unwrap(), "long");
    // The default context may have lost the whole subject.
    assert_eq!(topic.kind(2, "b"), None);
    assert_eq!(topic.register(":.t:b", "bytes", None).unwrap(), 5_001);
    assert_eq!(topic.kind(5_001, "b").unwrap(), "bytes");
}

#[test]
fn an_id_that_another_context_has_lost_is_not_taken_from_the_default_one() {
    let mut topic = Topic::default();
    for (subject, kind) in [("x", "int"), ("y", "long"), (":.t:a", "string")] {
        topic.register(subject, kind, None).unwrap();
    }
    topic.begin_range(5_000);
    assert_eq!(topic.kind(2, "a"), None);
    assert_eq!(topic.kind(1, "a").unwrap(), "string");
    assert_eq!(topic.kind(2, "y").unwrap(), "long");
    assert_eq!(topic.kind(2, "unknown").unwrap(), "long");
}

#[test]
fn a_version_that_an_import_replaces_stays_readable() {
    let mut topic = Topic::default();
    topic.register(":.t:a", "int", None).unwrap();
    topic.register(":.t:a", "long", Some(7)).unwrap();
    assert_eq!(topic.kind(1, ":.t:a").unwrap(), "int");
    assert_eq!(topic.kind(1, ":.t:").unwrap(), "int");
    assert_eq!(topic.kind(7, ":.t:a").unwrap(), "long");
}

#[test]
fn a_deleted_version_with_an_older_key_does_not_return() {
    let key = r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":0}"#;
    let value = r#"{"subject":"a","version":1,"id":1,"schema":"\"int\""}"#;
    let mut topic = Topic(vec![(key.to_owned(), value.to_owned())]);
    topic.erase("a");
    assert!(topic.state().versions("a").is_empty());
}

#[test]
fn a_context_that_is_ahead_of_a_range_keeps_its_own_counter() {
    let mut topic = Topic::default();
    topic.register(":.t:a", "int", Some(2_000_000_000)).unwrap();
    topic.begin_range(5_000);
    topic.erase(":.t:a");
    assert_eq!(topic.register(":.t:b", "long", None).unwrap(), 2_000_001_001);
    assert_eq!(topic.register("b", "long", None).unwrap(), 5_001);
}

#[test]
fn a_wrong_clock_begins_a_new_range_each_time_but_a_retry_does_not() {
    for id in [0, i64::MAX].map(system_topics::schema_ids::range_start) {
        let mut topic = Topic::default();
        topic.begin_range(id);
        assert_eq!(topic.register("a", "int", None).unwrap(), id + 1);
        let mut state = topic.state();
        for _ in 0..2 {
            state.apply(Key::ReservedIds, Some(Value::ReservedIds(id)), 0);
            assert_eq!(state.next_id(crate::subject::DEFAULT_CONTEXT), id + 1_002);
        }
    }
}

#[test]
fn the_last_id_is_assigned_once() {
    let mut topic = Topic::default();
    topic.register("a", "int", Some(i32::MAX - 5)).unwrap();
    topic.begin_range(5_000);
    assert_eq!(topic.register("b", "long", None).unwrap(), i32::MAX);
    assert!(matches!(topic.register("c", "bytes", None), Err(Error::NotPermitted(_))));
}
