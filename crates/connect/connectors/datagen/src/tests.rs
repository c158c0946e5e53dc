//! Generated records.

use convert::JsonCodec;

use super::*;

fn task(given: &[(&str, &str)], offsets: &SourceOffsets) -> Result<Task, SettingError> {
    Task::new(&Env::sim(1), &given.iter().copied().chain([("kafka.topic", "t")]).collect(), offsets)
}

/// Returns the first values of a type as JSON, or the error.
fn values(kind: &str, rules: &str) -> String {
    let schema = format!(r#"{{"type": {kind}, "arg.properties": {{{rules}}}}}"#);
    task(&[("schema.string", &schema)], &SourceOffsets::default()).map_or_else(
        |error| error.reason,
        |mut task| {
            let json =
                (0..4).map(|_| JsonCodec::new(false).write(&task.generate().record.value).unwrap());
            String::from_utf8(json.collect::<Vec<_>>().join(&b' ')).unwrap()
        },
    )
}

#[test]
fn every_quickstart_matches_its_schema_and_resumes_from_its_offset() {
    assert!(task::quickstarts().contains_key("users"));
    for name in task::quickstarts().keys() {
        let mut first = task(&[("quickstart", name)], &SourceOffsets::default()).unwrap();
        let last = first.generate();
        JsonCodec::new(false).write(&last.record.value).unwrap();
        assert!(!last.record.key.value.is_null());
        let offsets = SourceOffsets::new(vec![(
            (*last.source_partition).clone(),
            (*last.source_offset).clone(),
        )]);
        let mut second = task(&[("quickstart", name)], &offsets).unwrap();
        assert_eq!(second.generate().record.value, first.generate().record.value);
    }
}

#[test]
fn rules_decide_the_values_or_are_rejected() {
    for (kind, rules, expected) in [
        (r#""int""#, r#""iteration": {"start": 1, "restart": 4, "initial": 2}"#, "2 3 1 2"),
        (r#""double""#, r#""iteration": {"start": 0, "step": -0.1}"#, "0.0 -0.1 -0.2 -0.3"),
        (r#""boolean""#, r#""iteration": {"start": true}"#, "true false true false"),
        (r#""long""#, r#""range": {"min": -7, "max": -6}"#, "-7 -7 -7 -7"),
        (
            r#""string""#,
            r#""regex": "a+", "length": 2, "suffix": "!""#,
            r#""aa!" "aa!" "aa!" "aa!""#,
        ),
        (r#""array", "items": "int""#, r#""options": [[1]]"#, "[1] [1] [1] [1]"),
        (r#""int""#, r#""options": [3000000000]"#, "an option does not match"),
        (r#""int""#, r#""range": {"mx": 9}"#, "range must be an object with min, max"),
        (
            r#""array", "items": {"type": "string", "arg.properties": {"options": ["0123456789"]}}"#,
            r#""length": 1000000"#,
            "a record could have more than",
        ),
        (r#""int""#, r#""rnage": {}"#, "unknown arg.properties rnage"),
        (r#""string""#, r#""regex": "(a{9999}){9999}""#, "a record could have more than"),
    ] {
        let found = values(kind, rules);
        assert!(found.starts_with(expected), "{rules}: {found}");
    }
}
