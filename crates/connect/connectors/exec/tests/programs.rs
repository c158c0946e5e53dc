//! Programs as connectors: the two examples, and some that misbehave.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use connector::{
    Data, Error, Errors, Original, Plugin, Record, Refused, Settings, Sink, SinkRecord, Source,
    SourceOffsets, SourceRecord, TopicPartition, Value,
};
use connector_exec::{EXAMPLES, Programs};
use env::{Env, OsOptions, TempDir};
use parking_lot::{Mutex, MutexGuard};

/// A folder for programs. One test runs at a time: a program cannot start while another process, just
/// forked, still has its file open.
fn begin() -> (MutexGuard<'static, ()>, Env, TempDir) {
    static ALONE: Mutex<()> = Mutex::new(());
    let alone = ALONE.lock();
    (
        alone,
        Env::os(&OsOptions::default()).expect("threads start"),
        TempDir::new().expect("a folder"),
    )
}

fn program(folder: &Path, name: &str, text: &str) {
    let path = folder.join(name);
    fs::write(&path, text).expect("it is written");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("it may run");
}

fn plugins(env: &Env, folder: &Path) -> Vec<Plugin> {
    env.block_on(Programs::find(env, folder.to_str())).plugins().collect()
}

/// The connectors of a folder with one program.
fn only(env: &Env, folder: &Path) -> Plugin {
    let mut plugins = plugins(env, folder);
    assert_eq!(plugins.len(), 1);
    plugins.remove(0)
}

fn source(env: &Env, folder: &Path) -> Box<dyn Source> {
    match only(env, folder) {
        Plugin::Source(source) => source,
        Plugin::Sink(_) => panic!("it is a sink"),
    }
}

fn sink(env: &Env, folder: &Path) -> Box<dyn Sink> {
    match only(env, folder) {
        Plugin::Sink(sink) => sink,
        Plugin::Source(_) => panic!("it is a source"),
    }
}

fn settings(values: &[(&str, &str)]) -> Settings {
    let values = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Settings::from(values.collect::<BTreeMap<_, _>>())
}

#[derive(Default)]
struct Letters(Mutex<Vec<String>>);

#[async_trait::async_trait]
impl Errors for Letters {
    async fn report(&self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        self.0.lock().push(format!("{}: {reason}", record.offset));
        Ok(())
    }
}

fn record(offset: i64, value: Data) -> SinkRecord {
    let origin = TopicPartition { topic: "t".into(), partition: 0, topic_id: None };
    let (topic, partition, headers) = ("t".into(), Some(0), Vec::new());
    let record = Record { topic, partition, key: Data::NULL, value, headers, timestamp: Some(1) };
    SinkRecord { record, origin, offset, original: Original::default(), rows: Vec::new() }
}

#[test]
fn the_source_in_python_counts_on_where_it_was() {
    let (_alone, env, folder) = begin();
    program(folder.path(), "counter.py", EXAMPLES[0].1);
    let source = source(&env, folder.path());
    assert_eq!(source.description().class, "counter");
    let counted = |offsets: SourceOffsets| {
        env.block_on(async {
            let given = settings(&[("seconds", "0")]);
            let mut task = source.start(given, offsets).await.expect("it starts");
            let records = task.poll().await.expect("there are numbers");
            task.stop().await;
            let first = &records[0];
            assert_eq!(&*first.record.topic, "numbers");
            let offset = ((*first.source_partition).clone(), (*first.source_offset).clone());
            let (number, _) = first.record.value.field("number").expect("it has a number");
            (number.as_integer(), SourceOffsets::new(vec![offset]))
        })
    };
    let (number, offsets) = counted(SourceOffsets::default());
    assert_eq!(number, Some(1));
    assert_eq!(counted(offsets).0, Some(2));
}

#[test]
fn the_sink_in_node_writes_and_refuses() {
    let (_alone, env, folder) = begin();
    program(folder.path(), "lines.mjs", EXAMPLES[1].1);
    let (sink, target) = (sink(&env, folder.path()), folder.path().join(".out"));
    let letters = Arc::new(Letters::default());
    env.block_on(async {
        let given = settings(&[("file", &target.to_string_lossy())]);
        let errors: Arc<dyn Errors> = Arc::<Letters>::clone(&letters);
        let mut task = sink.start(given, errors).await.expect("it starts");
        let value = Data::plain(Value::Map(vec![(Value::text("a"), Value::Int64(1))]));
        task.put(&[record(7, value), record(8, Data::NULL)]).await.expect("they are taken");
        let read = BTreeMap::from([(
            TopicPartition { topic: "t".into(), partition: 0, topic_id: None },
            9,
        )]);
        assert_eq!(task.flush(&read).await.expect("it is safe"), read);
        task.stop().await;
    });
    assert_eq!(fs::read_to_string(target).expect("it wrote"), "{\"a\":1}\n");
    assert_eq!(*letters.0.lock(), ["8: it is empty"]);
}

const BEGIN: &str = "#!/bin/sh\nread line\ncase \"$line\" in *describe*) echo ";

/// A source that does this once it is started. The line that it got is in `$line`.
fn source_that(does: &str) -> String {
    let describe = r#"'{"type": "source", "title": "x", "every": 0, "settings": [{"name": "password", "type": "password", "optional": true}]}'"#;
    format!("{BEGIN}{describe}; exit;; esac\n{does}\n")
}

/// What a source says when it is polled for the first time.
fn first_poll(does: &str) -> Result<Vec<SourceRecord>, Error> {
    let (_alone, env, folder) = begin();
    program(folder.path(), "bad.sh", &source_that(does));
    let source = source(&env, folder.path());
    env.block_on(async {
        let started = source.start(settings(&[("password", "hunter2")]), SourceOffsets::default());
        let mut task = started.await.expect("it starts");
        let polled = task.poll().await;
        task.stop().await;
        polled
    })
}

#[test]
fn a_program_that_misbehaves_is_named_with_what_it_said() {
    for (does, expected) in [
        (
            "echo no such table >&2; exit 3",
            "bad.sh ended with exit status: 3; stderr: no such table",
        ),
        (
            "printf hello; echo '{}'; sleep 4321",
            "bad.sh wrote a line that is not a valid record: expected value",
        ),
        ("echo hello; exit 3", "bad.sh ended with exit status: 3; stderr: hello"),
        ("yes | tr -d '\\n'", "bad.sh wrote a line longer than"),
        ("echo \"$line\" >&2; kill -9 $$", "bad.sh ended with signal: 9 (SIGKILL)"),
    ] {
        let error = first_poll(does).expect_err("it is no good").to_string();
        assert!(error.starts_with(expected), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn a_stray_print_costs_no_record() {
    let records = first_poll(r#"printf 'connected\n{"topic": "t"}\ndone\n'"#).expect("a record");
    assert_eq!(records.iter().map(|it| &*it.record.topic).collect::<Vec<_>>(), ["t"]);
}

#[test]
fn a_flood_of_errors_holds_up_no_record() {
    let records = first_poll("yes >&2 & echo '{\"topic\": \"t\"}'; wait").expect("there is one");
    assert_eq!(&*records[0].record.topic, "t");
}

#[test]
fn a_program_sees_nothing_of_the_environment_or_of_passwords_in_the_list_of_processes() {
    let does = "printf '{\"topic\": \"%s\"}\\n' \"$(env | grep -c CARGO) $(tr -d '\\0' < /proc/$$/cmdline | grep -c hunter2)\"";
    assert_eq!(&*first_poll(does).expect("a record")[0].record.topic, "0 0");
}

#[test]
fn a_source_that_ends_is_started_again_where_it_was() {
    let (_alone, env, folder) = begin();
    let record = r#"echo '{"topic": "t", "value": 1, "offset": {"at": 5}}'"#;
    for (end, ends_well) in [("exit 0", true), ("exit 1", false)] {
        let text = source_that(&format!("echo \"$line\" >> \"${{0%/*}}/.log\"; {record}; {end}"));
        program(folder.path(), "mortal.sh", &text);
        let source = source(&env, folder.path());
        env.block_on(async {
            let started = source.start(settings(&[]), SourceOffsets::default());
            let mut task = started.await.expect("it starts");
            assert_eq!(task.poll().await.expect("a record").len(), 1);
            if !ends_well {
                assert!(matches!(task.poll().await, Err(Error::Retry(_))));
            }
            assert_eq!(task.poll().await.expect("a record").len(), 1);
            task.stop().await;
        });
        let log = folder.path().join(".log");
        let told = fs::read_to_string(&log).expect("it wrote");
        assert!(told.lines().nth(1).is_some_and(|line| line.contains(r#"{"at":5}"#)), "{told}");
        fs::remove_file(log).expect("it is there");
    }
}

#[test]
fn a_source_that_only_ends_fails_at_last() {
    let (_alone, env, folder) = begin();
    program(folder.path(), "mortal.sh", &source_that("exit 1"));
    let source = source(&env, folder.path());
    env.block_on(async {
        let started = source.start(settings(&[]), SourceOffsets::default());
        let mut task = started.await.expect("it starts");
        let mut tries = 1;
        while let Err(Error::Retry(_)) = task.poll().await {
            tries += 1;
        }
        assert_eq!(tries, 10);
    });
}

/// A sink that answers the lines that it gets with these, and writes down what it got.
fn sink_that(responses: &[&str]) -> String {
    let mut text = format!("{BEGIN}'{{\"type\": \"sink\", \"title\": \"x\"}}'; exit;; esac\n");
    for response in responses {
        text.push_str("read line; echo \"$line\" >> \"${0%/*}/.log\"\n");
        text.push_str(response);
        text.push('\n');
    }
    text
}

#[test]
fn what_a_sink_kept_back_is_given_to_the_next_one() {
    let (_alone, env, folder) = begin();
    let responses = ["echo '{\"safe\": false}'", "echo '{\"safe\": true}'"];
    // The first one dies with a record, and so does the second one: the third makes it safe.
    let text = sink_that(&responses)
        .replace("read line; echo", "[ -e \"${0%/*}/.log\" ] || dies=1; read line; echo");
    let text = text.replace(responses[0], &format!("{}; [ -z \"$dies\" ] || exit 1", responses[0]));
    program(folder.path(), "keeps.sh", &text);
    let sink = sink(&env, folder.path());
    env.block_on(async {
        let errors: Arc<dyn Errors> = Arc::new(Letters::default());
        let mut task = sink.start(settings(&[]), errors).await.expect("it starts");
        task.put(&[record(7, Data::NULL)]).await.expect("it is taken");
        let read = BTreeMap::from([(
            TopicPartition { topic: "t".into(), partition: 0, topic_id: None },
            8,
        )]);
        assert!(matches!(task.flush(&read).await, Err(Error::Retry(_))));
        assert_eq!(task.flush(&read).await.expect("it is safe"), read);
        task.stop().await;
    });
    let told = fs::read_to_string(folder.path().join(".log")).expect("it wrote");
    let told: Vec<&str> = told.lines().collect();
    assert_eq!(told[0], told[1]);
    assert!(told[0].contains("\"offset\":7"), "{told:?}");
    assert_eq!(told[2], "{\"do\":\"flush\"}");
}

#[test]
fn a_sink_that_hangs_is_started_anew() {
    let (_alone, env, folder) = begin();
    program(folder.path(), "hangs.sh", &sink_that(&["sleep 4321"]));
    let sink = sink(&env, folder.path());
    let error = env.block_on(async {
        let given = settings(&[("program.answer.timeout.ms", "100")]);
        let mut task = sink.start(given, Arc::new(Letters::default())).await.expect("it starts");
        task.put(&[record(7, Data::NULL)]).await.expect_err("it hangs")
    });
    assert_eq!(error.to_string(), "hangs.sh did not respond within 100 ms");
}

#[test]
fn what_does_not_describe_itself_is_left_out() {
    let (_alone, env, folder) = begin();
    program(folder.path(), "silent.sh", "#!/bin/sh\n");
    program(folder.path(), "wrong.sh", "#!/bin/sh\necho '{\"type\":\"pump\"}'\n");
    fs::write(folder.path().join("README"), "no program").expect("it is written");
    assert!(plugins(&env, folder.path()).is_empty());
}
