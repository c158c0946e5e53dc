//! Files as people have them, from a folder to records.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, SystemTime};

use connector::{Error, Settings, Source, SourceOffsets, SourceRecord, SourceTask};
use convert::java_text;
use env::{Env, OsOptions, TempDir};

struct SpoolDir {
    env: Env,
    folder: TempDir,
}

const CSV: &str = "SpoolDirCsvSourceConnector";
const HEADER: (&str, &str) = ("csv.first.row.as.header", "true");
const NO_HEADER: (&str, &str) = ("csv.first.row.as.header", "false");
const LINES: &str = "SpoolDirLineDelimitedSourceConnector";

/// Appends to a file, and dates it back so that it has stood still.
fn append(file: &mut fs::File, content: &[u8]) {
    file.write_all(content).expect("it is written");
    file.set_modified(SystemTime::now() - Duration::from_secs(3_600)).expect("its time is set");
}

/// The values that a task has at once.
fn ready(task: &mut dyn SourceTask) -> Vec<String> {
    match pin!(task.poll()).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(records) => values(&records.expect("no error")),
        Poll::Pending => Vec::new(),
    }
}

impl SpoolDir {
    fn new(files: &[(&str, &[u8])]) -> Self {
        let folder = TempDir::new().expect("a folder");
        for name in ["in", "done", "bad"] {
            fs::create_dir(folder.path().join(name)).expect("a folder");
        }
        for (name, content) in files {
            append(
                &mut fs::File::create(folder.path().join("in").join(name)).expect("a file"),
                content,
            );
        }
        SpoolDir { env: Env::os(&OsOptions::default()).expect("threads start"), folder }
    }

    fn source(&self, class: &str) -> Box<dyn Source> {
        let mut sources = connector_spooldir::plugins(&self.env)
            .into_iter()
            .filter_map(connector::Plugin::into_source);
        sources.find(|source| source.description().class.ends_with(class)).expect("a source")
    }

    fn settings(&self, more: &[(&str, &str)]) -> Settings {
        let path = |name: &str| self.folder.path().join(name).to_string_lossy().into_owned();
        let mut all = BTreeMap::from([
            ("topic".to_owned(), "t".to_owned()),
            ("input.path".to_owned(), path("in")),
            ("finished.path".to_owned(), path("done")),
            ("error.path".to_owned(), path("bad")),
        ]);
        all.extend(more.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        Settings::from(all)
    }

    /// The records of the first poll.
    fn read(&self, class: &str, more: &[(&str, &str)]) -> Result<Vec<SourceRecord>, Error> {
        self.env.block_on(async {
            let source = self.source(class);
            assert_eq!(source.validate(&self.settings(more)), []);
            let started = source.start(self.settings(more), SourceOffsets::default());
            started.await.expect("it starts").poll().await
        })
    }

    /// The error that rejects a file before its first record.
    fn fault(&self, class: &str, more: &[(&str, &str)]) -> String {
        self.read(class, more).expect_err("the file is rejected").to_string()
    }

    fn create(&self, name: &str) -> fs::File {
        let path = self.folder.path().join("in").join(name);
        fs::File::options().create(true).append(true).open(path).expect("a file")
    }

    async fn start(&self, class: &str, more: &[(&str, &str)]) -> Box<dyn SourceTask> {
        let source = self.source(class);
        source.start(self.settings(more), SourceOffsets::default()).await.expect("it starts")
    }

    fn names(&self, folder: &str) -> Vec<String> {
        let entries = self.env.files().read_dir(self.folder.path().join(folder));
        entries.expect("a folder").into_iter().map(|entry| entry.name).collect()
    }
}

fn values(records: &[SourceRecord]) -> Vec<String> {
    records.iter().map(|record| java_text(&record.record.value)).collect()
}

/// What a file's records are; they have two texts each.
fn check(class: &str, more: &[(&str, &str)], content: &[u8]) {
    let folder = SpoolDir::new(&[("a", content)]);
    let records = folder.read(class, more);
    let records =
        records.unwrap_or_else(|error| panic!("{}: {error}", String::from_utf8_lossy(content)));
    let expected = ["Struct{id=1,name=Müller, \"A\"}", "Struct{id=2}"];
    assert_eq!(values(&records), expected, "{}", String::from_utf8_lossy(content));
}

#[test]
fn tables_are_read_however_they_were_saved() {
    let plain = "id,name\n1,\"Müller, \"\"A\"\"\"\n2,\n";
    let european = plain.replace("id,", "id;").replace("1,", "1;").replace("2,", "2;");
    let latin = |text: &str| text.chars().map(|sign| sign as u8).collect::<Vec<_>>();
    let wide = |text: &str| {
        let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
        units.flat_map(u16::to_le_bytes).collect::<Vec<_>>()
    };
    for content in [
        plain.as_bytes().to_vec(),
        european.clone().into_bytes(),
        european.replace(';', "\t").into_bytes(),
        plain.replace('\n', "\r\n").into_bytes(),
        format!("\u{feff}{plain}").into_bytes(),
        wide(&european),
        format!("sep=;\r\n{european}").into_bytes(),
        format!("Customers of May\n\n{plain}").into_bytes(),
        format!("Customers;;\n;;\n{}", european.replace('\n', ";\n")).into_bytes(),
        plain.replace("\"\"A\"\"", "\\\"A\\\"").into_bytes(),
        plain.replace("1,", "1, ").replace("\n2", " \n  \n2").into_bytes(),
        plain.replace('\n', "\r").into_bytes(),
        plain.trim_end().as_bytes().to_vec(),
    ] {
        check(CSV, &[HEADER], &content);
    }
    check(CSV, &[HEADER, ("csv.file.charset", "windows-1252")], &latin(plain));
}

#[test]
fn values_get_the_types_of_the_schema() {
    let schema = r#"{"type": "STRUCT", "name": "Row", "fieldSchemas": {
        "id": {"type": "INT64"}, "at": {"type": "INT64", "name": "org.apache.kafka.connect.data.Timestamp"},
        "price": {"type": "FLOAT64", "isOptional": true}}}"#;
    let settings = [HEADER, ("value.schema", schema), ("schema.generation.key.fields", "id")];
    let folder = SpoolDir::new(&[("a.csv", b"At;ID;price;x\n2020-01-02 03:04:05;7;1.5;\n")]);
    let records = folder.read(CSV, &settings).expect("a row");
    let text = java_text(&records[0].record.value);
    assert_eq!(text, "Struct{at=Thu Jan 02 03:04:05 UTC 2020,id=7,price=1.5}");
    assert_eq!(java_text(&records[0].record.key), "Struct{id=7}");
    // Nobody may guess what 1,234 is.
    let folder = SpoolDir::new(&[("a.csv", b"at;id;price\n2020-01-02;7;1,234\n")]);
    let error = folder.read(CSV, &settings).expect_err("two meanings").to_string();
    assert!(error.starts_with("a.csv: line 2: price is \"1,234\""), "{error}");
}

#[test]
fn what_is_no_table_is_named() {
    for (content, expected) in [
        (&b"id,id\n1,2\n"[..], "two columns are named id"),
        (b"id,name\n1,2,3\n", "line 2 has 3 fields, but the header has 2"),
        (b"id,,x\n1,2,3\n", "column 2 has no name"),
    ] {
        let folder = SpoolDir::new(&[("a.csv", content)]);
        let error = folder.read(CSV, &[HEADER]).expect_err("it is wrong").to_string();
        assert!(error.contains(expected), "{error}");
        assert_eq!((folder.names("in").len(), folder.names("bad")), (0, vec!["a.csv".to_owned()]));
    }
}

#[test]
fn skipped_lines_are_physical_lines() {
    let content = "Report \"May\n\nid,name\n1,\"Müller, \"\"A\"\"\"\n2,\n";
    check(CSV, &[HEADER, ("csv.skip.lines", "2")], content.as_bytes());
}

#[test]
fn a_backslash_is_text_in_a_file_that_is_valid_without_escapes() {
    let folder = SpoolDir::new(&[("a", br#""C:\dir\","",5" disk"#)]);
    let records = folder.read(CSV, &[NO_HEADER]).expect("a row");
    assert_eq!(values(&records), [r#"Struct{column01=C:\dir\,column02=,column03=5" disk}"#]);
}

#[test]
fn what_would_need_a_guess_is_rejected_with_its_line() {
    const JSON: &str = "SpoolDirJsonSourceConnector";
    let order = [("xml.record.element", "order")];
    let key = [HEADER, ("schema.generation.key.fields", "ID")];
    for (class, more, content, expected) in [
        (
            CSV,
            &[HEADER][..],
            &b"id,name\n1,\"Ann\n2,Bob\n"[..],
            "line 2: a quoted field is not closed",
        ),
        (CSV, &[HEADER], b"id,name\n1,\"Weird\" Al\n", "line 2: text follows a closing quote"),
        (
            CSV,
            &[HEADER],
            b"name\nBerg; Ann\nReed; Bob\n",
            "line 2 has 2 fields, but the header has 1",
        ),
        (CSV, &[HEADER], b"id,name\n1,Ann\n2", "line 3 has 1 field, but the header has 2"),
        (CSV, &[NO_HEADER], b"1,5;2,5\n3,5;4,5\n", "set csv.separator.char"),
        (CSV, &[HEADER], b"city\n\xcc\xee\xf1\xea\xe2\xe0\n", "set csv.file.charset"),
        (CSV, &[HEADER], b"city\n\xa3\xf3d\x9f\n", "invalid UTF-8 at byte 5; set csv.file.charset"),
        (LINES, &[], b"caf\xe9\n", "set file.charset"),
        (LINES, &[], b"a\0b\0\n\0", "set file.charset"),
        (CSV, &key, b"id\n1\n", "no field ID"),
        (JSON, &[], b"[{\"a\": 1},\n", "line 2: the file ends inside a JSON array"),
        (JSON, &[], b"1\n99999999999999999999", "line 2: 99999999999999999999 does not fit"),
        ("SchemaLessJsonSourceConnector", &[], b"id,name", "line 1"),
        ("XmlFolderSource", &order, b"<r><Order>1</Order></r>", "the document has r, Order"),
        ("XmlFolderSource", &[], b"id,name", "line 1: there is text outside the root"),
    ] {
        let error = SpoolDir::new(&[("a", content)]).fault(class, more);
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn dates_times_and_decimals_are_exact_or_rejected() {
    let read = |name: &str, kind: &str, json: &str| {
        let schema = format!(
            r#"{{"type": "STRUCT", "fieldSchemas": {{"v": {{"type": "{kind}",
            "name": "org.apache.kafka.connect.data.{name}", "parameters": {{"scale": "2"}}}}}}}}"#
        );
        let more = [("value.schema", &*schema), ("parser.timestamp.timezone", "Asia/Tokyo")];
        let folder = SpoolDir::new(&[("a", format!("{{\"v\": {json}}}").as_bytes())]);
        folder.read("SpoolDirJsonSourceConnector", &more).ok().map(|it| values(&it).concat())
    };
    let one = Some("Struct{v=Fri Jan 02 01:00:00 UTC 2026}".to_owned());
    assert_eq!(read("Timestamp", "INT64", r#""2026-01-02 10:00:00""#), one);
    assert_eq!(read("Timestamp", "INT64", r#""2026-01-02T03:00:00+02:00""#), one);
    let exact = read("Decimal", "BYTES", "12345678901234567.89");
    assert_eq!(exact.as_deref(), Some("Struct{v=12345678901234567.89}"));
    assert!(read("Date", "INT32", r#""2026-01-02""#).is_some_and(|text| text.contains("Jan 02")));
    for date in [r#""02-01-2026""#, r#""2026-02-31""#] {
        assert_eq!(read("Date", "INT32", date), None, "{date}");
    }
}

#[test]
fn json_comes_in_lines_in_arrays_and_over_many_lines() {
    for content in [
        "{\"a\": \"}\\\"]\", \"b\": [1, {}]}\n2\n\"x\"",
        "[{\"a\": \"}\\\"]\", \"b\": [1, {}]}, 2, \"x\"]\n",
        " {\n \"a\":\n \"}\\\"]\", \"b\": [1,\n {}]}\n\n2 \"x\"\n",
    ] {
        let folder = SpoolDir::new(&[("a.json", content.as_bytes())]);
        let records = folder.read("SpoolDirJsonSourceConnector", &[]).expect("values");
        assert_eq!(values(&records), ["{a=}\"], b=[1, {}]}", "2", "x"], "{content}");
        let texts = folder.read("SchemaLessJsonSourceConnector", &[]);
        assert!(texts.is_ok_and(|texts| texts.len() == 3), "{content}");
    }
    let folder = SpoolDir::new(&[("a.json", b"{\"a\": 1")]);
    let error = folder.read("SpoolDirJsonSourceConnector", &[]).expect_err("half").to_string();
    let (cause, advice) = error.split_once(". ").expect("two sentences");
    assert_eq!(cause, "a.json: line 1: the file ends in the middle of a JSON value");
    assert!(advice.starts_with("To read the file again, move it back from "), "{advice}");
    assert!(advice.ends_with("bad"), "{advice}");
}

#[test]
fn elements_become_records() {
    let text = "<?xml version=\"1.0\" encoding=\"ISO-8859-1\"?><!-- x --><shop xmlns=\"urn:x\">
        <order id=\"1\"><item>M\u{fc}ller &amp; Co &#65;</item><item><![CDATA[<b>]]></item></order>
        <order id=\"2\"/></shop>";
    let latin: Vec<u8> = text.chars().map(|sign| sign as u8).collect();
    let folder = SpoolDir::new(&[("a.xml", &latin)]);
    let records = folder.read("XmlFolderSource", &[]).expect("elements");
    assert_eq!(values(&records), ["{id=1, item=[Müller & Co A, <b>]}", "{id=2}"]);
    let deep = "<a>".repeat(200);
    for (content, expected) in [
        (format!("<x>{deep}"), "levels deep"),
        (
            "<!DOCTYPE x [<!ENTITY lol \"lol\">]><x><a>&lol;</a></x>".to_owned(),
            "unknown entity &lol;",
        ),
        ("<x><a>1</a>".to_owned(), "incomplete"),
    ] {
        let folder = SpoolDir::new(&[("a.xml", content.as_bytes())]);
        let error = folder.fault("XmlFolderSource", &[]);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_file_is_put_away_when_its_records_are_safe() {
    let folder = SpoolDir::new(&[("a", b"1\n2\n3\n"), ("b", b"4"), ("c", b"")]);
    let lines = "SpoolDirLineDelimitedSourceConnector";
    let more = [("batch.size", "2"), ("file.minimum.age.ms", "0")];
    folder.env.block_on(async {
        let source = folder.source(lines);
        let place = |records: &[SourceRecord]| {
            let last = records.last().expect("a record");
            SourceOffsets::new(vec![(
                (*last.source_partition).clone(),
                (*last.source_offset).clone(),
            )])
        };
        let mut task = source
            .start(folder.settings(&more), SourceOffsets::default())
            .await
            .expect("it starts");
        let first = task.poll().await.expect("lines");
        assert_eq!(values(&first), ["1", "2"]);
        task.stop().await;
        // A new task goes on after what was safe.
        let started = source.start(folder.settings(&more), place(&first));
        let mut task = started.await.expect("it starts");
        let last = task.poll().await.expect("a line");
        assert_eq!(values(&last), ["3"]);
        let other = task.poll().await.expect("a line");
        assert_eq!(values(&other), ["4"]);
        assert_eq!(folder.names("in"), ["a", "b", "c"]);
        task.committed(&place(&last)).await.expect("it is moved");
        assert_eq!(
            (folder.names("in"), folder.names("done")),
            (vec!["b".into(), "c".into()], vec!["a".into()])
        );
        task.committed(&place(&other)).await.expect("it is moved");
        assert_eq!(folder.names("in"), ["c"]);
        // Another file under a name that is done is a new one.
        fs::write(folder.folder.path().join("in/a"), "5\n").expect("it is written");
        assert_eq!(values(&task.poll().await.expect("a line")), ["5"]);
        assert_eq!(folder.names("done"), ["a", "b", "c"]);
    });
}

#[test]
fn a_file_that_replaces_one_before_its_cleanup_is_read_too() {
    let folder = SpoolDir::new(&[("a", b"1\n")]);
    folder.env.block_on(async {
        let source = folder.source("SpoolDirLineDelimitedSourceConnector");
        let started = source
            .start(folder.settings(&[("file.minimum.age.ms", "0")]), SourceOffsets::default());
        let mut task = started.await.expect("it starts");
        let first = task.poll().await.expect("a line").remove(0);
        fs::write(folder.folder.path().join("in/a"), "8\n9\n").expect("it is written");
        let offset = ((*first.source_partition).clone(), (*first.source_offset).clone());
        task.committed(&SourceOffsets::new(vec![offset])).await.expect("it is noted");
        assert_eq!(folder.names("done"), [""; 0]);
        assert_eq!(values(&task.poll().await.expect("lines")), ["8", "9"]);
    });
}

#[test]
fn the_test_of_a_connection_reads_and_changes_nothing() {
    let folder = SpoolDir::new(&[("a.csv", b"id\n1\n")]);
    folder.env.block_on(async {
        let source = folder.source(CSV);
        let report = source.test(&folder.settings(&[HEADER])).await;
        assert!(report.passed(), "{report:?}");
        assert_eq!(java_text(&report.samples[0].value), "Struct{id=1}");
        let report = source.test(&folder.settings(&[HEADER, ("input.path", "/no/folder")])).await;
        assert!(!report.passed());
    });
    assert_eq!(folder.names("in"), ["a.csv"]);
}

#[test]
fn quotes_make_an_empty_string_and_the_header_setting_is_required() {
    let folder = SpoolDir::new(&[("a", b"a,b,c\n1,\"\",\n")]);
    assert_eq!(values(&folder.read(CSV, &[HEADER]).expect("a row")), ["Struct{a=1,b=}"]);
    let missing = folder.source(CSV).validate(&folder.settings(&[]));
    assert!(missing[0].to_string().contains(HEADER.0), "{missing:?}");
    let folder = SpoolDir::new(&[("a", b"a\n\"\"\n\nx\n")]);
    assert_eq!(values(&folder.read(CSV, &[HEADER]).expect("rows")), ["Struct{a=}", "Struct{a=x}"]);
}

#[test]
fn a_late_fault_rejects_a_file_before_its_first_record() {
    let content = format!("id,n\n{}3\n", "1,2\n".repeat(2_500));
    let folder = SpoolDir::new(&[("a", content.as_bytes())]);
    assert!(folder.fault(CSV, &[HEADER]).contains("line 2502 has 1 field"));
    assert_eq!(folder.names("bad"), ["a"]);
}

#[test]
fn temporary_names_are_skipped_unless_the_pattern_names_them() {
    let folder =
        SpoolDir::new(&[(".a.Xy12", b"1"), ("a.csv.filepart", b"2"), ("b.TMP", b"3"), ("c", b"4")]);
    assert_eq!(values(&folder.read(LINES, &[]).expect("a line")), ["4"]);
    let named = folder.read(LINES, &[("input.file.pattern", r".*\.TMP")]);
    assert_eq!(values(&named.expect("a line")), ["3"]);
    let folder = SpoolDir::new(&[("parts.csv.part", b"1"), ("parts2.csv", b"2")]);
    for (pattern, first) in [("parts.*", "2"), (r".*\.(csv|part)", "1")] {
        let records = folder.read(LINES, &[("input.file.pattern", pattern)]);
        assert_eq!(values(&records.expect("a line")), [first], "{pattern}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_stalled_upload_is_read_when_its_writer_has_closed_it() {
    for begins_before_the_task in [true, false] {
        let folder = SpoolDir::new(&[]);
        folder.env.block_on(async {
            let begin = || {
                let mut file = folder.create("a");
                append(&mut file, b"1\n");
                file
            };
            let early = begins_before_the_task.then(begin);
            let mut task = folder.start(LINES, &[]).await;
            let mut upload = early.unwrap_or_else(begin);
            assert_eq!(ready(&mut *task), [""; 0]);
            append(&mut upload, b"25");
            assert_eq!(ready(&mut *task), [""; 0]);
            append(&mut upload, b"00\n");
            drop(upload);
            assert_eq!(ready(&mut *task), ["1", "2500"]);
        });
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_fresh_file_waits_unless_it_was_renamed() {
    let folder = SpoolDir::new(&[]);
    let path = |name: &str| folder.folder.path().join("in").join(name);
    folder.env.block_on(async {
        let mut task = folder.start(LINES, &[]).await;
        let later = SystemTime::now() + Duration::from_secs(3_600);
        for name in ["a", "b.tmp"] {
            let mut file = folder.create(name);
            file.write_all(name.as_bytes()).expect("it is written");
            file.set_modified(later).expect("its time is set");
        }
        fs::rename(path("b.tmp"), path("b")).expect("it is renamed");
        assert_eq!(ready(&mut *task), ["b.tmp"]);
    });
}

#[test]
fn a_file_that_grows_after_it_was_read_stops_the_task() {
    let folder = SpoolDir::new(&[("a", b"25")]);
    folder.env.block_on(async {
        let mut task = folder.start(LINES, &[]).await;
        let first = task.poll().await.expect("a line").remove(0);
        append(&mut folder.create("a"), b"00\n");
        let offset = ((*first.source_partition).clone(), (*first.source_offset).clone());
        let error =
            task.committed(&SourceOffsets::new(vec![offset])).await.expect_err("it has grown");
        assert!(error.to_string().starts_with("a has grown after 1 of its records"), "{error}");
    });
}

#[test]
fn lines_end_in_any_way_and_a_space_may_belong_to_the_separator() {
    let folder = SpoolDir::new(&[("a", b"1\r2\r\n\n3\0\n4")]);
    assert_eq!(values(&folder.read(LINES, &[]).expect("lines")), ["1", "2", "", "3\0", "4"]);
    for (content, expected) in [("a, b, c\n1, x, \n", "a=1,b=x"), ("a,b,c\n1, x,\n", "a=1,b= x")] {
        let records = SpoolDir::new(&[("a", content.as_bytes())]).read(CSV, &[HEADER]);
        assert_eq!(values(&records.expect("a row")), [format!("Struct{{{expected}}}")]);
    }
}
