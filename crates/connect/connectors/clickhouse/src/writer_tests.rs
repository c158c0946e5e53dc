//! Inserts against a simulated server, whose errors are those of real ones.

use connector_testkit::{Reported, Seen, Server as Mock, record, settings};

use super::*;

const COLUMNS: &str = r#"{"name":"id","type":"Int16"}
{"name":"total","type":"Int64"}
{"name":"_version","type":"UInt64"}"#;

const SKIP_UNKNOWN: &str = "input_format_skip_unknown_fields=1";

fn server(mut insert: impl FnMut(&Seen) -> Option<&'static str> + Send + 'static) -> Mock {
    Mock::new(move |seen| match &seen.line {
        line if line.contains("system.columns") => (200, COLUMNS.to_owned()),
        line if line.contains("query=SELECT") => (200, r#"{"result":"MergeTree"}"#.to_owned()),
        _ => insert(seen).map_or((200, String::new()), |error| (500, error.to_owned())),
    })
}

fn writer(env: &Env, errors: &Arc<Reported>) -> Writer {
    writer_with(env, errors, ("debeziumCDCEnabled", "true"))
}

fn writer_with(env: &Env, errors: &Arc<Reported>, setting: (&str, &str)) -> Writer {
    let given = [("hostname", "server"), ("port", "80"), ("ssl", "false"), setting];
    let config = Config::read(&settings(&given)).expect("valid settings");
    Writer::new(env, config.into(), Arc::<Reported>::clone(errors)).expect("a writer")
}

fn rows(count: i64) -> Vec<SinkRecord> {
    (0..count).map(|id| record("t", id, &format!(r#"{{"id": {id}}}"#))).collect()
}

fn inserts(server: &Mock) -> Vec<Seen> {
    server.seen().into_iter().filter(|seen| seen.line.contains("query=INSERT")).collect()
}

#[test]
fn errors_that_are_not_a_rows_fault_neither_split_nor_blame() {
    for (error, is_retried) in [
        ("Code: 285. DB::Exception: Number of alive replicas (1) is less than requested", true),
        ("Code: 243, e.displayText() = DB::Exception: Cannot reserve 1.00 MiB", true),
        ("Code: 115. DB::Exception: Unknown setting x", false),
        ("Code: 6. DB::Exception: Cannot parse (at row 1): while pushing to view default.v", false),
        ("Code: 252. DB::Exception: Too many parts: while pushing to view default.v", false),
    ] {
        let server = server(move |_| Some(error));
        server.run(async |env| {
            let errors = Arc::default();
            let failed = writer(&env, &errors).insert(&rows(8), None).await.expect_err(error);
            assert_eq!(matches!(failed, Error::Retry(_)), is_retried, "{failed}");
            assert_eq!((inserts(&server).len(), errors.take()), (1, vec![]));
        });
    }
}

#[test]
fn a_retry_repeats_only_the_failed_block_with_its_token() {
    let mut is_full = true;
    let server = server(move |seen| match seen.body.as_str() {
        body if body.contains(":2}") => Some("Code: 27. Cannot parse input: (at row 1)"),
        "{\"id\":3}\n" if std::mem::take(&mut is_full) => Some("Code: 243. Cannot reserve"),
        _ => None,
    });
    server.run(async |env| {
        let errors = Arc::default();
        let mut writer = writer(&env, &errors);
        assert!(matches!(writer.insert(&rows(4), None).await, Err(Error::Retry(_))));
        let failed = inserts(&server).pop().expect("an insert");
        assert!(failed.line.contains("insert_deduplication_token="), "{}", failed.line);
        writer.insert(&rows(4), None).await.expect("written");
        assert_eq!(inserts(&server), [failed]);
        assert_eq!(errors.take().iter().map(|(offset, _)| *offset).collect::<Vec<_>>(), [2]);
    });
}

#[test]
fn a_field_fills_the_column_that_differs_only_in_case() {
    let server = server(|_| None);
    server.run(async |env| {
        let errors = Arc::default();
        let values =
            [r#"{"Total": 1}"#, r#"{"Total": 2, "total": 3}"#, r#"{"Total": 4, "TOTAL": 5}"#];
        let records: Vec<_> = (0..).zip(values).map(|(at, value)| record("t", at, value)).collect();
        let mut writer = writer_with(&env, &errors, ("clickhouseSettings", SKIP_UNKNOWN));
        writer.insert(&records, None).await.expect("written");
        assert_eq!(inserts(&server)[0].body, "{\"total\":1}\n{\"total\":3}\n");
        assert_eq!(errors.take(), [(2, "several fields map to column total".to_owned())]);
    });
}

#[test]
fn the_next_batch_fills_a_table_or_column_that_was_missing() {
    let only_id = r#"{"name":"id","type":"Int16"}"#;
    let mut lookups = ["", only_id, only_id, COLUMNS].into_iter();
    let server = Mock::new(move |seen| match &seen.line {
        line if line.contains("system.columns") => {
            (200, lookups.next().expect("a complete table is cached").to_owned())
        }
        line if line.contains("query=SELECT") => (200, r#"{"result":"MergeTree"}"#.to_owned()),
        _ => (200, String::new()),
    });
    server.run(async |env| {
        let mut writer =
            writer_with(&env, &Arc::default(), ("suppressTableExistenceException", "true"));
        let whole = "{\"id\":1,\"total\":2}\n";
        for line in ["", "", whole, whole] {
            let batch = [record("t", 0, whole), record("t", 1, whole)];
            writer.insert(&batch, None).await.expect("written");
            let written: String = inserts(&server).into_iter().map(|seen| seen.body).collect();
            assert_eq!(written, line.repeat(2));
        }
    });
}

#[test]
fn a_delete_is_not_written_as_a_live_row() {
    let server = server(|_| None);
    server.run(async |env| {
        let event = r#"{"op": "d", "source": {}, "before": {"id": 1}}"#;
        let mut delete = record("t", 0, "{}");
        delete.record.value = convert::JsonCodec::new(false).read(&event.into()).expect("JSON");
        let failed = writer(&env, &Arc::default()).insert(&[delete], None).await;
        let reason = "table default.t needs a column is_deleted UInt8 to mark deleted rows";
        assert_eq!(failed.expect_err("no such column").to_string(), reason);
    });
}

#[test]
fn a_change_that_misses_its_row_by_the_sorting_key_is_noticed() {
    let columns = r#"{"name":"id","type":"Int16","is_in_sorting_key":1}
{"name":"at","type":"Date","is_in_partition_key":1}"#;
    let json = |text: String| convert::JsonCodec::new(false).read(&text.into()).expect("JSON");
    Mock::new(move |_| (200, columns.to_owned())).run(async |env| {
        let mut writer = writer(&env, &Arc::default());
        let name = writer.config.table("t");
        let table = crate::table::Table::read(&mut writer.server, &name).await.expect("a table");
        for (op, at, missed) in [("d", 0, true), ("d", 5, false), ("u", 4, true), ("u", 5, false)] {
            let mut event = record("t", 0, "{}");
            event.record.key = json(r#"{"id":1}"#.to_owned());
            event.record.value = json(format!(
                r#"{{"op":"{op}","source":1,"before":{{"id":1,"at":{at}}},"after":{{"id":1,"at":5}}}}"#
            ));
            let row = Row::of(&writer.config, &event, &mut writer.versions).expect("valid");
            assert_eq!(row.expect("a row").missed_key(&table, &event), missed.then_some("at"));
        }
    });
}

#[test]
fn a_copy_rejects_a_date_out_of_range() {
    let columns = r#"{"name":"id","type":"Date","is_in_sorting_key":1}
{"name":"until","type":"Date"}"#;
    let server = Mock::new(move |seen| {
        let body = if seen.line.contains("system.columns") { columns } else { r#"{"result":""}"# };
        (200, body.to_owned())
    });
    server.run(async |env| {
        let given = [("hostname", "server"), ("port", "80"), ("ssl", "false")];
        let config = Config { migrates: true, ..Config::read(&settings(&given)).expect("valid") };
        let errors = Arc::<Reported>::default();
        let writer = Writer::new(&env, config.into(), Arc::<Reported>::clone(&errors));
        let rows = [
            record("t", 0, r#"{"id":"2020-01-01","until":"9999-12-31"}"#),
            record("t", 1, r#"{"id":"9999-12-31","until":"2020-01-01"}"#),
        ];
        writer.expect("a writer").insert(&rows, None).await.expect("inserted");
        assert_eq!(inserts(&server), []);
        assert!(matches!(errors.take()[..], [(0, _), (1, _)]));
    });
}

#[test]
fn the_sources_own_is_deleted_does_not_delete_a_row() {
    let columns = r#"{"name":"is_deleted","type":"Int16"}
{"name":"_ottla_deleted","type":"UInt8","comment":"marks deleted rows"}"#;
    let server = Mock::new(move |seen| match &seen.line {
        line if line.contains("system.columns") => (200, columns.to_owned()),
        line if line.contains("query=SELECT") => (200, r#"{"result":"MergeTree"}"#.to_owned()),
        _ => (200, String::new()),
    });
    server.run(async |env| {
        let event = r#"{"op": "c", "source": {}, "before": null, "after": {"is_deleted": 1}}"#;
        let mut change = record("t", 0, "{}");
        change.record.value = convert::JsonCodec::new(false).read(&event.into()).expect("JSON");
        writer(&env, &Arc::default()).insert(&[change], None).await.expect("written");
        assert_eq!(inserts(&server)[0].body, "{\"is_deleted\":1,\"_ottla_deleted\":0}\n");
    });
}

#[test]
fn a_missed_row_stops_the_task_if_the_table_replaces_rows() {
    for (engine, stops) in [("ReplacingMergeTree", true), ("MergeTree", false)] {
        Mock::new(move |_| (200, format!(r#"{{"result":"{engine}"}}"#))).run(async |env| {
            let errors = Arc::<Reported>::default();
            let mut writer = writer(&env, &errors);
            let name = writer.config.table("t");
            for _ in 0..2 {
                let error = writer.report_missed_row(&name, "at").await.err();
                assert_eq!(error.is_some_and(|it| it.to_string().ends_with("=sorting-key")), stops);
            }
            assert!(errors.take_warnings().is_empty());
        });
    }
}

#[test]
fn what_the_table_would_lose_is_rejected_unless_the_config_asks_for_that() {
    for (value, setting, cause) in [
        (r#"{"id": 1, "city": "Oslo"}"#, ("clickhouseSettings", SKIP_UNKNOWN), "the field city"),
        (r#"{"id": null}"#, ("clickhouseSettings", "input_format_null_as_default=1"), "Nullable"),
        ("null", ("behavior.on.null.values", "ignore"), "a tombstone"),
    ] {
        server(|_| None).run(async |env| {
            let mut row = record("t", 0, "{}");
            row.record.value = convert::JsonCodec::new(false).read(&value.into()).expect("JSON");
            let rows = [row];
            let errors = Arc::<Reported>::default();
            writer_with(&env, &errors, ("ssl", "false")).insert(&rows, None).await.expect("done");
            assert!(matches!(&errors.take()[..], [(0, it)] if it.contains(cause)), "{value}");
            writer_with(&env, &errors, setting).insert(&rows, None).await.expect("done");
            assert_eq!(errors.take(), []);
        });
    }
}
