//! What the origins of a column mean for it, and which settings are rejected.

use connector::Settings;

use super::*;

const MASK: &str = "column.mask.with.3.chars";

fn options(given: &[(&str, &str)]) -> Options {
    let settings = Settings::from_iter(given.iter().copied().chain([("topic.prefix", "p")]));
    Options::read(&env::Env::sim(1), &settings, "postgresql").unwrap()
}

fn reconfigured(earlier: &Options, given: &[(&str, &str)]) -> Options {
    let next = options(given);
    next.log.status().restore_record(&earlier.log.status().record());
    next
}

fn names(columns: &str) -> Vec<String> {
    columns.split(' ').map(str::to_owned).collect()
}

fn check(options: &Options, columns: &str) -> Result<(), SettingError> {
    let tables = [("s.t".to_owned(), names(columns)), ("s.other".to_owned(), names("id"))];
    check_settings(&options.log, &options.columns, &tables.into(), Vec::new())
}

#[test]
fn a_setting_that_has_never_matched_is_rejected_without_its_salt() {
    let typo = [("column.mask.hash.MD5.with.salt.secret", "s.t.email,t.email")];
    let error = check(&options(&typo), "id email").unwrap_err();
    assert_eq!(error.name, "column.mask.hash.MD5.with.salt.*");
    assert!(error.reason.starts_with("t.email names no column"), "{error}");
    let accepted = [typo[0], (connector::distortion::ACCEPTED.name, "unmatched-mask")];
    check(&options(&accepted), "id email").unwrap();
}

#[test]
fn a_setting_outlasts_its_column() {
    let given = [("column.exclude.list", "s.t.email")];
    let first = options(&given);
    check(&first, "id email").unwrap();
    check(&reconfigured(&first, &given), "id").unwrap();
    assert!(check(&options(&given), "id").is_err());
}

#[test]
fn an_origin_counts_while_the_settings_hide_it() {
    let first = options(&[(MASK, "s.t.email")]);
    assert!(hide_as(&first, "s.u", "Mail", &names("s.t.email")).unwrap());
    assert!(!hide_as(&first, "s.u", "Mail", &names("s.t.email")).unwrap());
    for (setting, hides, is_in_value) in [
        ((MASK, "s.t.email"), true, true),
        (("column.exclude.list", "s.t.email"), true, false),
        ((MASK, "s.t.other"), false, true),
    ] {
        let rules = reconfigured(&first, &[setting]).columns;
        assert_eq!(rules.hides("s.u", "Mail").unwrap(), hides, "{setting:?}");
        assert_eq!(rules.is_in_value("s.u", "Mail").unwrap(), is_in_value, "{setting:?}");
    }
}

#[test]
fn a_transform_has_to_name_a_column_of_one_table_or_a_field_of_its_input() {
    for (earlier, field, passes) in [
        (&[("type", "RegexRouter")][..], "email", true),
        (&[("type", "RegexRouter")], "ts_us", true),
        (&[("type", "RegexRouter")], "Email", false),
        (&[("type", "io.debezium.transforms.ExtractNewRecordState")], "__deleted", true),
        (&[("type", "io.debezium.transforms.ExtractNewRecordState")], "mail", false),
        (&[("type", "ReplaceField$Value"), ("renames", "email:mail")], "mail", true),
        (&[("type", "Flatten$Value")], "after.email", true),
    ] {
        let own = Vec::from_iter(earlier.iter().map(|it| (format!("transforms.a.{}", it.0), it.1)));
        let mut given = Vec::from_iter(own.iter().map(|(name, value)| (name.as_str(), *value)));
        given.extend([("transforms", "a, b"), ("transforms.b.type", "MaskField$Value")]);
        given.push(("transforms.b.fields", field));
        assert_eq!(check(&options(&given), "id email").is_ok(), passes, "{earlier:?} {field}");
    }
}

#[test]
fn a_rename_that_the_last_release_has_not_got_past_stops_the_task() {
    let [id, email] = ["id", "email"].map(|it| fingerprint(&json!(it)));
    let stored = json!([["email"], [id], [id, email], []]).to_string();
    for (table, columns, passes) in [
        ("s.t", "id email more", true),
        ("s.t", "id", true),
        ("s.u", "id email", true),
        ("s.t", "id mail", false),
        ("s.t", "id old email", false),
    ] {
        let options = options(&[(MASK, "s.t.email")]);
        options.log.status().assume("columns s.t", &stored);
        options.log.status().assume("name 7", "s.t");
        let upgraded = upgrade_table(&options, "7", table, &names(columns));
        assert_eq!(upgraded.is_ok(), passes, "{table} {columns}");
        assert!(!columns.contains("email") || options.columns.hides(table, "email").unwrap());
    }
}

#[test]
fn a_working_mask_of_the_last_release_goes_on() {
    // As 0.3.0 stored `s.t (id, email, note)`, whose OID is 16385.
    let stored = r#"[["email"],["2d53b3c2","86a431bb"],["2d53b3c2","d55b99ef","86a431bb"],[]]"#;
    for (table, columns, passes) in [
        ("s.t", "id email note", true),
        ("s.t", "id note", true),
        ("s.u", "id email note", true),
        ("s.t", "id mail note", false),
    ] {
        let options = options(&[(MASK, "s.t.email")]);
        let record = options.log.status();
        record.assume("columns s.t", stored);
        record.assume("name 16385", "s.t");
        assert_eq!(upgrade_table(&options, "16385", table, &names(columns)).is_ok(), passes);
        // A task that has stopped must stop again.
        for key in ["columns s.t", "name 16385"] {
            assert_eq!(record.assumed(key).is_none(), passes, "{table} {columns}");
        }
        assert!(!options.columns.hides(table, "note").unwrap());
        assert!(!columns.contains("email") || options.columns.hides(table, "email").unwrap());
    }
}

#[test]
fn a_rename_to_a_listed_name_stops_until_the_list_has_both() {
    let ghost = ["s._t_new", "s._t_new"];
    for (list, passes) in [("s.t.id,s.t.note", false), ("s.t.id,s.t.note,s.t.secret", true)] {
        let options = options(&[("column.include.list", list)]);
        let renames = [("note", "old"), ("secret", "note")];
        assert_eq!(follow_renames(&options, ["s.t", "s.t"], &renames, true).is_ok(), passes);
        follow_renames(&options, ghost, &renames, true).unwrap();
        follow_renames(&options, ["s.t", "s._t_old"], &[], true).unwrap();
        assert_eq!(follow_renames(&options, ["s._t_new", "s.t"], &[], true).is_ok(), passes);
    }
}

#[test]
fn a_full_record_rejects_no_setting_that_matches() {
    let options = options(&[(MASK, "s.t.email")]);
    let record = options.log.status();
    let mut number = 0;
    while Note::MaskedNumber.set(&record, &number.to_string(), "").is_ok() {
        number += 1;
    }
    while Note::LogGap.set(&record, &number.to_string(), "").is_ok() {
        number += 1;
    }
    check(&options, "id email").unwrap();
}
