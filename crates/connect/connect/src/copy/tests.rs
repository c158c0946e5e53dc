//! The parts of a copy that need no database. `interop/connect/test_copy.py` has the rest.

use std::sync::Arc;

use connector::names::{ESCAPES, Escaping};
use connector::{FoundTable, JobRecord, Kind, Refused, Schema, SourceRecord};
use serde_json::json;

use super::address::{Address, AddressError};
use super::draft::{CopyRequest, Draft};
use super::plan::Naming;
use super::rule::Rule;
use super::{DatabaseCopy, System, configs, status};

fn naming(target: System, container: Option<&str>) -> Naming<'_> {
    let escaping = Escaping::read(|name| (name == ESCAPES).then_some("true"));
    Naming { topic_prefix: "c", escaping, source: System::Postgres, target, container }
}

fn all_tables() -> Rule {
    Rule::of_tables(vec!["*.*".to_owned()])
}

/// A new copy from PostgreSQL to PostgreSQL, or an alteration of one.
fn draft(stored: Option<DatabaseCopy>, request: serde_json::Value) -> Draft {
    let mut request: CopyRequest = serde_json::from_value(request).unwrap();
    request.is_alteration = stored.is_some();
    let mut draft = stored.map(|it| Draft::of(it, JobRecord::default())).unwrap_or_else(|| {
        let at = Address::source("postgres://ann@db/shop", None).unwrap();
        let draft = Draft::new(configs::new_source("c", &at, 7), System::Postgres);
        Draft { sink: Some(configs::new_sink("c", &at)), ..draft }
    });
    draft.apply(&request).unwrap();
    draft
}

fn copy_of(draft: &Draft) -> DatabaseCopy {
    let source = Arc::new(draft.source.clone());
    DatabaseCopy { name: "c".to_owned(), source, sink: draft.sink.clone().map(Arc::new) }
}

/// Tables named `log` have no key.
fn found(names: &[&str]) -> Vec<FoundTable> {
    let table = |name: &&str| {
        let (container, name) = name.split_once('.').unwrap();
        let record = SourceRecord::checkpoint(Arc::default(), Arc::default()).record;
        let example = if name == "log" { Err(Refused("no key".to_owned())) } else { Ok(record) };
        FoundTable { container: container.to_owned(), name: name.to_owned(), example }
    };
    names.iter().map(table).collect()
}

#[test]
fn a_url_is_shown_without_its_login() {
    for (url, shown, password) in [
        ("postgresql://ann:p@s/s%21@db/shop", "postgres://db:5432/shop", "p@s/s!"),
        ("mysql://ann@[::1]/a%20b?sslmode=require", "mysql://[::1]:3306/a b", "given"),
    ] {
        let at = Address::source(url, Some("given")).unwrap();
        assert_eq!((at.shown().as_str(), at.password.as_deref()), (shown, Some(password)));
    }
    for url in ["postgres://ann:secret/shop", "postgres://ann@db/", "postgres://ann@db:x/shop"] {
        assert_eq!(Address::source(url, None).err(), Some(AddressError::Form("postgres")));
    }
    assert!(Address::source("postgres://ann@db/shop?password=secret", None).is_err());
    assert_eq!(Address::target("mysql://ann@db/shop", None).err(), Some(AddressError::Target));
}

#[test]
fn the_ends_and_tables_are_read_back_from_the_connectors() {
    let from = Address::source("postgres://ann:secret@db/shop", None).unwrap();
    for (url, shown, container, target) in [
        ("postgres://b:secret@to/x?sslmode=require", "postgres://to:5432/x", None, "s.Tä_ (1)"),
        ("clickhouse://b@to/x?ssl=true", "clickhouse://to:8443/x", Some("x"), "x.s_Tä_ (1)"),
        ("iceberg", "iceberg", Some("c"), "c.s_T_u00e4___1_"),
    ] {
        let to = Address::target(url, None).unwrap();
        let system = to.as_ref().map_or(System::Iceberg, |it| it.system);
        let tables = ["s.Tä: (1)", "s.T"].map(|it| naming(system, container).table(it));
        assert_eq!((&*tables[0].topic, &*tables[0].target), ("c.s.T_u00e4___1_", target));
        let mut source = configs::new_source("c", &from, 7);
        tables.iter().for_each(|it| configs::add_to_source(&mut source, it, system));
        assert_eq!(source[configs::TABLES], r"s\.Tä: \(1\),s\.T");
        let sink = to.map(|to| {
            let mut sink = configs::new_sink("c", &to);
            configs::set_sink_login(&mut sink, &to);
            tables.iter().for_each(|it| configs::add_to_sink(&mut sink, it));
            Arc::new(sink)
        });
        let copy = DatabaseCopy { name: "c".to_owned(), source: Arc::new(source), sink };
        assert_eq!(copy.tables(), tables);
        assert_eq!(copy.source_url(), from.shown());
        assert_eq!(copy.target_url().as_deref(), Some(shown));
    }
}

#[test]
fn a_table_that_cannot_be_copied_is_an_error_until_it_is_excluded() {
    let naming = naming(System::ClickHouse, Some("x"));
    let found = found(&["public.s_a", "public.log", "s.a", "s.b", "s.B", "s.c,d", "s.e"]);
    let all = naming.additions(&found, &all_tables(), &[]);
    assert_eq!(all.tables, ["public.s_a", "s.e"].map(|it| naming.table(it)));
    assert_eq!(all.refused.len(), 5);
    assert!(naming.additions(&found, &all_tables(), &all.tables).tables.is_empty());
    let count = |name: &str| {
        let choice = draft(None, json!({"tables": [name]})).choose(&found, None, false);
        choice.ok().map(|it| it.new.tables.len())
    };
    assert_eq!(["s_a", "s.*", "log", "e"].map(count), [Some(1), None, None, None]);
    let request = json!({"exclude_tables": ["s.a"]});
    let error = draft(None, request).choose(&found, None, false).err().unwrap().message;
    assert!(error.ends_with("--exclude-table 'public.log,s.b,s.B,s.c*d'"), "{error}");
    let request = json!({"exclude_tables": ["public.log", "s.b", "s.B", "s.c*d"]});
    assert_eq!(draft(None, request).choose(&found, None, false).unwrap().new.tables.len(), 3);
}

#[test]
fn what_leaves_the_rule_or_the_source_leaves_both_configs() {
    let mut first = draft(None, json!({}));
    first.choose(&found(&["s.a", "s.ab", "s.gone"]), None, false).unwrap();
    let now = found(&["s.a", "s.ab"]);
    for (deletes_data, left) in [(false, vec!["s.ab", "s.gone"]), (true, vec!["s.ab"])] {
        let mut next = draft(Some(copy_of(&first)), json!({"exclude_tables": ["s.a"]}));
        let plan = next.choose(&now, None, deletes_data).unwrap().removal.plan();
        assert_eq!(plan[0], "topic c.s.a and the target's table s.a, because s.a leaves the rule");
        assert_eq!(plan.len(), 3 - left.len());
        let topics = Vec::from_iter(left.iter().map(|it| format!("c.{it}")));
        assert_eq!(next.sink.as_ref().unwrap()["topics"], topics.join(","));
        assert_eq!(Vec::from_iter(copy_of(&next).tables().into_iter().map(|it| it.target)), left);
    }
}

#[test]
fn a_copy_of_an_earlier_release_keeps_its_tables_when_it_is_altered() {
    let mut first = draft(None, json!({}));
    first.choose(&found(&["s.a", "s.b"]), None, false).unwrap();
    first.source.shift_remove("ottla.copy.tables");
    let mut next = draft(Some(copy_of(&first)), json!({"tables": ["s.c"]}));
    next.choose(&found(&["s.a", "s.b", "s.c", "s.d"]), None, false).unwrap();
    assert_eq!(next.source["ottla.copy.tables"], "s.a,s.b,s.c");
    assert_eq!(next.source[configs::TABLES], r"s\.a,s\.b,s\.c");
}

#[test]
fn a_snapshot_lasts_until_the_offset_says_otherwise() {
    let progress = r#"{"tables":3,"tables_done":1}"#;
    for (offset, expected) in [
        (json!(null), Some(None)),
        (json!({}), Some(None)),
        (
            json!({"lsn": 1, "snapshot_completed": false, "snapshot_progress": progress}),
            Some(Some(1)),
        ),
        (json!({"lsn": 1, "incremental_snapshot": "[]"}), Some(None)),
        (json!({"file": "binlog.000001", "snapshot_completed": true}), None),
        (json!({"lsn": 1}), None),
    ] {
        assert_eq!(status::snapshot(offset.as_object()).map(|it| it.tables_done), expected);
    }
}

#[test]
fn a_rerun_keeps_the_parameters_that_it_leaves_out() {
    let (url, properties) = ("connection.url", "jdbcConnectionProperties");
    for (scheme, key, stored, expected) in [
        ("postgres", url, "x", "x?sslrootcert=/b"),
        ("postgres", url, "x?sslmode=verify-full", "x?sslmode=verify-full&sslrootcert=/b"),
        ("postgres", url, "x?sslrootcert=/a&own=1", "x?sslrootcert=/b&own=1"),
        ("clickhouse", properties, "client_name=a", "?client_name=a&sslrootcert=/b"),
    ] {
        let to = Address::target(&format!("{scheme}://b@to/x?sslrootcert=/b"), None);
        let to = to.unwrap().unwrap();
        let mut sink = configs::new_sink("c", &to);
        configs::set(&mut sink, &[(key, stored)]);
        configs::set_sink_login(&mut sink, &to);
        assert_eq!(sink[key], expected);
    }
}

#[test]
fn columns_that_do_not_fit_the_target_are_named_up_front() {
    let time = Schema::new(Kind::String).named("io.debezium.time.ZonedTime");
    let row = Schema::of_fields([("_version", Schema::new(Kind::Int32)), ("opens", time)]);
    let mut found = found(&["s.a", "s.b"]);
    found[0].example.as_mut().unwrap().value.schema =
        Some(Arc::new(Schema::of_fields([("after", row)])));
    let new = naming(System::ClickHouse, Some("x")).additions(&found, &all_tables(), &[]);
    assert!(new.refused[0].reason.contains("column _version"));
    let new = naming(System::Postgres, None).additions(&found, &all_tables(), &[]);
    assert_eq!(new.tables.len(), 2);
    let route = super::types::Route {
        source: System::Postgres,
        target: System::Postgres,
        is_current: false,
    };
    let changed = route.changed_columns("s.a", &new.examples[0]);
    assert!(changed.len() == 1 && changed[0].starts_with("column opens of s.a is a timetz"));
}

#[test]
fn a_long_topic_is_truncated_as_the_source_does() {
    let table = naming(System::Iceberg, Some("c")).table(&format!("s.{}", "x".repeat(300)));
    assert_eq!(table.topic.len(), 249);
}

#[test]
fn only_a_source_leaves_out_the_pooler_of_neon() {
    let url = "postgresql://ann@ep-a1-pooler.eu-west-2.aws.neon.tech/shop?channel_binding=require";
    assert_eq!(Address::source(url, None).unwrap().host, "ep-a1.eu-west-2.aws.neon.tech");
    assert!(Address::target(url, None).unwrap().unwrap().host.starts_with("ep-a1-pooler."));
    let other = Address::source("postgres://ann@db-pooler.example.com/shop", None).unwrap();
    assert_eq!(other.host, "db-pooler.example.com");
}
