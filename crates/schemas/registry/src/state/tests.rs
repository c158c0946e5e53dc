use super::*;
use crate::stored::{Level, Reference};

fn schema(subject: &str, version: i32, id: i32, text: &str) -> (Key, Option<Value>) {
    let key = Key::Schema { subject: subject.to_owned(), version };
    let value = SchemaValue { id, schema: text.to_owned(), ..SchemaValue::default() };
    (key, Some(Value::Schema(Box::new(value))))
}

fn state(records: impl IntoIterator<Item = (Key, Option<Value>)>) -> State {
    let mut state = State::default();
    records.into_iter().for_each(|(key, value)| state.apply(key, value, 7));
    state
}

fn names(state: &State, prefix: &str, filter: Filter) -> Vec<String> {
    state.subjects(prefix, filter).map(|(name, _)| name.to_string()).collect()
}

#[test]
fn versions_are_deleted_in_two_steps() {
    let key = |version| Key::Schema { subject: "a".to_owned(), version };
    let both = [schema("a", 1, 1, "x"), schema("a", 2, 2, "y")];
    let mut state = state(both);
    assert_eq!(state.latest("a").unwrap().version, 2);
    state.apply(Key::DeleteSubject("a".to_owned()), Some(Value::DeleteSubject(2)), 0);
    assert!(state.latest("a").is_none() && !state.has("a", Filter::Live));
    assert!(state.has("a", Filter::Deleted));
    assert_eq!(names(&state, "", Filter::Live), [""; 0]);
    assert_eq!(names(&state, "", Filter::Deleted), ["a"]);
    // The id still leads to the schema, since there are records with it.
    assert_eq!(&*state.by_id(1, None).unwrap().schema, "x");
    state.apply(key(1), None, 0);
    assert!(state.by_id(1, None).is_none());
    state.apply(Key::ClearSubject(None), Some(Value::ClearSubject), 0);
    assert!(!state.has("a", Filter::All));
    assert_eq!(state.id_max("."), 2);
}

#[test]
fn ids_hold_in_their_context() {
    let state = state([
        schema("a", 1, 1, "x"),
        schema("b", 1, 1, "x"),
        schema(":.c:a", 1, 1, "y"),
        schema("d", 1, 1, "another text"),
        (Key::Context(".c".to_owned()), Some(Value::Context)),
    ]);
    let text = |subject| state.by_id(1, subject).map(|version| version.schema.to_string());
    assert_eq!(text(None).as_deref(), Some("x"));
    assert_eq!(text(Some(":.c:")).as_deref(), Some("y"));
    assert_eq!(text(Some(":.d:")), None);
    let sharing = state.sharing_id(state.by_id(1, None).unwrap());
    assert_eq!(sharing.map(|version| &*version.subject).collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(names(&state, ALL_CONTEXTS, Filter::Live), [":.c:a", "a", "b"]);
    assert_eq!(names(&state, ":*:a", Filter::Live), [":.c:a", "a"]);
    assert_eq!(names(&state, ":.c:", Filter::Live), [":.c:a"]);
    assert_eq!(state.context_names().collect::<Vec<_>>(), [".", ".c"]);
}

#[test]
fn references_are_known_from_both_ends() {
    let (key, value) = schema(":.c:b", 1, 2, "x");
    let Some(Value::Schema(mut value)) = value else { unreachable!() };
    value.references =
        vec![Reference { name: "a".to_owned(), subject: "a".to_owned(), version: 1 }];
    let mut state = state([schema(":.c:a", 1, 1, "y"), (key.clone(), Some(Value::Schema(value)))]);
    let id = ContextId { context: ".c".to_owned(), id: 2 };
    assert_eq!(state.referring(":.c:a", 1, Filter::Live), std::slice::from_ref(&id));
    state.apply(Key::DeleteSubject(":.c:b".to_owned()), Some(Value::DeleteSubject(1)), 0);
    assert_eq!(state.referring(":.c:a", 1, Filter::Live), []);
    assert_eq!(state.referring(":.c:a", 1, Filter::All), [id]);
    state.apply(key, None, 0);
    assert_eq!(state.referring(":.c:a", 1, Filter::All), []);
}

#[test]
fn settings_come_from_the_nearest_place() {
    let config = |subject: Option<&str>, level| {
        let config = Config { compatibility_level: level, ..Config::default() };
        (Key::Config(subject.map(str::to_owned)), Some(Value::Config(Box::new(config))))
    };
    let mut state = state([
        config(Some("a"), Some(Level::None)),
        config(Some(":.c:"), Some(Level::Full)),
        config(Some(":.__GLOBAL:"), Some(Level::Forward)),
    ]);
    let level = |state: &State, subject| {
        state.config_in_scope(subject, Level::Backward).compatibility_level.unwrap()
    };
    assert_eq!(level(&state, Some("a")), Level::None);
    assert_eq!(level(&state, Some("b")), Level::Forward);
    assert_eq!(level(&state, Some(":.c:b")), Level::Full);
    assert_eq!(level(&state, None), Level::Forward);
    assert!(state.config(Some("b"), Level::Backward).is_none());
    let (key, value) = config(None, Some(Level::FullTransitive));
    state.apply(key, value, 0);
    assert_eq!(level(&state, Some("b")), Level::FullTransitive);
    assert_eq!(state.mode_in_scope(Some("b")), Mode::Readwrite);
    state.apply(Key::Mode(None), Some(Value::Mode(Mode::Readonly)), 0);
    assert_eq!(state.mode_in_scope(Some("b")), Mode::Readonly);
    assert_eq!(state.mode(Some("b")), None);
}
