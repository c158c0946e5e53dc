//! Random changes, one after another. What the topic says must not depend on whether it was
//! compacted.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use env::Random;

use super::*;
use crate::draft::{Draft, Reading};
use crate::error::Error;
use crate::state::{Filter, State, Version};
use crate::stored::{Key, Level, Mode, Record, Reference, Value};
use crate::subject::ALL_CONTEXTS;

const SUBJECTS: [&str; 4] = ["a", "b", ":.c:a", ":.c:b"];
const SCHEMAS: [&str; 5] = [
    "\"int\"",
    "\"long\"",
    "{\"type\":\"enum\",\"name\":\"E\",\"symbols\":[\"A\"]}",
    "{\"type\":\"record\",\"name\":\"R\",\"fields\":[]}",
    "{\"type\":\"array\",\"items\":\"E\"}",
];

fn pick<'a>(random: &Random, from: &[&'a str]) -> &'a str {
    from[random.below(from.len() as u64) as usize]
}

fn change(state: &State, random: &Random) -> Result<Vec<Record>, Error> {
    let subject = pick(random, &SUBJECTS);
    let permanent = random.chance(1, 2);
    match random.below(10) {
        0..5 => {
            let schema = pick(random, &SCHEMAS).to_owned();
            let references = if schema.contains("items") {
                let subject = pick(random, &SUBJECTS).to_owned();
                vec![Reference { name: "E".to_owned(), subject, version: -1 }]
            } else {
                Vec::new()
            };
            let draft = Draft { schema, references, ..Draft::default() };
            let default_level = Level::None;
            let how = Registering { normalize: permanent, force: false, default_level };
            register(state, subject, draft, how).map(|registered| registered.records)
        }
        5..7 => {
            let version = 1 + random.below(4) as i32;
            delete_version(state, subject, version, permanent).map(|(records, _)| records)
        }
        7..9 => delete_subject(state, subject, permanent).map(|(records, _)| records),
        _ => set_mode(state, Some(subject), Some(Mode::Readwrite), false),
    }
}

/// Everything that lookups can find.
fn shown(state: &State) -> String {
    let mut text = String::new();
    for (subject, versions) in state.subjects(ALL_CONTEXTS, Filter::All) {
        for version in versions {
            let (number, id, deleted) = (version.version, version.id, version.is_deleted);
            let referring = state.referring(subject, number, Filter::All);
            let by_id = state.by_id(id, Some(subject)).map(|found| &found.schema);
            assert_eq!(by_id, Some(&version.schema), "{subject} {number}");
            let context = version.context();
            assert_eq!(state.id_of(version.identity, context), Some(id), "{subject} {number}");
            let _ = writeln!(
                text,
                "{subject} {number} {id} {deleted} {referring:?} {}",
                version.schema
            );
        }
    }
    text
}

fn replayed<'a>(records: impl IntoIterator<Item = &'a Record>) -> State {
    let mut state = State::default();
    for Record { key, value } in records {
        // What was written is what is read.
        let key = Key::read(key.write(false).as_bytes()).unwrap().unwrap();
        let value = value.as_ref().map(|value| value.write(&key));
        let value = value.and_then(|value| Value::read(&key, value.as_bytes()).unwrap());
        state.apply(key, value, 0);
    }
    state
}

#[test]
fn a_compacted_topic_says_the_same() {
    let (mut changes, mut refusals) = (0, 0);
    for seed in 0..60 {
        let random = Random::seeded(seed);
        let mut log: Vec<Record> = Vec::new();
        let mut state = State::default();
        for _ in 0..60 {
            match change(&state, &random) {
                Ok(records) => {
                    let records = state.with_id_records(records);
                    for Record { key, value } in &records {
                        state.apply(key.clone(), value.clone(), 0);
                    }
                    changes += records.len();
                    log.extend(records);
                }
                Err(_) => refusals += 1,
            }
        }
        let last: BTreeMap<String, usize> =
            log.iter().enumerate().map(|(at, record)| (record.key.write(false), at)).collect();
        let mut kept: Vec<usize> = last.into_values().collect();
        kept.sort_unstable();
        let compacted = replayed(kept.iter().map(|at| &log[*at]));
        assert_eq!(shown(&state), shown(&replayed(&log)), "seed {seed}");
        assert_eq!(shown(&state), shown(&compacted), "seed {seed}, compacted");
        for context in [".", ".c"] {
            assert_eq!(state.next_id(context), compacted.next_id(context), "seed {seed}");
        }
    }
    assert!(changes > 1_000 && refusals > 100, "{changes} {refusals}");
}

#[test]
fn a_search_reads_each_version_once() {
    let draft = |doc: usize, properties: &str| Draft {
        schema: format!(r#"{{"type":"record","name":"R","doc":"{doc}","fields":[],{properties}}}"#),
        ..Draft::default()
    };
    let how = Registering { normalize: false, force: false, default_level: Level::Backward };
    let mut state = State::default();
    for doc in 0..20 {
        let registered = register(&state, "a", draft(doc, r#""x":1,"y":2"#), how).unwrap();
        for Record { key, value } in registered.records {
            state.apply(key, value, 0);
        }
    }
    // Another text, which only the parsed schemas show to be the same.
    let again = register(&state, "a", draft(3, r#""y":2,"x":1"#), how).unwrap();
    assert_eq!((again.value.version, again.records.len()), (4, 0));

    let mut new = draft(20, r#""x":1"#);
    let parsed = new.settle(&state, "a", Reading { normalize: false, is_new: true }).unwrap();
    let unreadable = |it: &Arc<Version>| Version { schema: "{".into(), ..Version::clone(it) };
    let versions: Vec<Version> = state.versions("a").iter().map(unreadable).collect();
    assert!(new.find_meant(&parsed, &state, versions.iter()).unwrap().is_none());
}
