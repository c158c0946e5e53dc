//! The everyday tasks of the short commands, in the words of `rpk` and Kafka's tools.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Output, Stdio};

use rustix::fs::{Mode, OFlags, open};
use rustix::pty;
use serde_json::{Value, json};

use crate::process::{BINARY, Process};

/// A node, and a user whose current profile names it.
struct User(Process);

impl User {
    fn new(name: &str) -> Self {
        let settings = "offsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1\n\
                        transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n";
        let user = Self(Process::start_with(name, settings));
        let registry = format!("schema.registry.url=http://127.0.0.1:{}", user.0.schemas_port);
        user.file("client", &registry);
        user.ok(&format!("profile create own --brokers 127.0.0.1:{} --config client", user.0.port));
        user
    }

    fn file(&self, name: &str, text: &str) {
        std::fs::write(self.0.folder.join(name), text).expect("a file");
    }

    /// Returns what the command prints on a terminal.
    fn seen(&self, line: &str) -> String {
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let screen = open("/dev/ptmx", flags, Mode::empty()).expect("a pseudoterminal");
        pty::grantpt(&screen).and_then(|()| pty::unlockpt(&screen)).expect("access to it");
        let name = pty::ptsname(&screen, Vec::<u8>::new()).expect("its name");
        let terminal = open(name, flags, Mode::empty()).expect("its other end");
        let child = self.command(line).stdout(terminal).spawn().expect("ottla starts");
        let mut shown = Vec::new();
        // Linux reports the end of a terminal's output as EIO.
        _ = File::from(screen).read_to_end(&mut shown);
        let output = child.wait_with_output().expect("ottla ends");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(shown).expect("UTF-8")
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(BINARY);
        command.args(line.split(' '));
        command.current_dir(&self.0.folder);
        for name in ["OTTLA_SERVER", "OTTLA_CONFIG", "OTTLA_PROFILE", "OTTLA_SCHEMA_REGISTRY"] {
            command.env_remove(name);
        }
        command.env("XDG_CONFIG_HOME", &self.0.folder);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn run(&self, line: &str, input: &[u8], code: i32) -> Output {
        let mut child = self.command(line).spawn().expect("ottla starts");
        child.stdin.take().expect("its input").write_all(input).expect("it reads");
        let output = child.wait_with_output().expect("ottla ends");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{line}: {errors}");
        output
    }

    fn ok(&self, line: &str) -> String {
        String::from_utf8(self.run(line, b"", 0).stdout).expect("UTF-8")
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("--format json {line}"))).expect("JSON")
    }

    fn fails(&self, line: &str, parts: &[&str]) {
        let errors = String::from_utf8(self.run(line, b"", 1).stderr).expect("UTF-8");
        assert!(parts.iter().all(|part| errors.contains(part)), "{line}: {errors}");
    }
}

#[test]
fn a_command_on_several_topics_reports_each() {
    let user = User::new("short-topics");
    user.ok("topic create a _own -p 2 --replication-factor 1 --config retention.ms=123456");
    user.fails("topic create a b", &["ottla: a: ", "created b"]);
    user.ok("topic create --topic a --if-not-exists");
    user.fails("topic add-partitions absent _own a -n 1", &["absent", "internal", "a now has 3"]);
    assert!(user.seen("topic describe a").contains("123456"));
    assert!(!user.ok("topic describe a").contains("123456"));
    user.fails("topic alter-config absent a -d retention.ms", &["absent", "changed a"]);
    assert!(!user.seen("topic ls").contains("_own"));
    assert!(user.ok("topic ls").contains("_own"));
    assert!(user.seen("topic ls -i").contains("_own"));
    assert!(user.ok("topic --format json").contains("_own"));
    user.fails("topic delete absent a", &["topic absent does not exist", "deleted a"]);
    user.ok("topic delete absent --if-exists");
    user.fails("user delete x y", &["user x does not", "user y does not"]);
    user.fails("delete-data --data-dir . --execute", &["the working directory"]);
    assert_eq!(user.ok("cluster info").lines().next(), user.ok("cluster").lines().next());
    user.fails("stop", &["kafka-server-stop"]);
}

#[test]
fn a_group_continues_after_what_was_printed_or_where_it_was_moved() {
    let user = User::new("short-groups");
    user.ok("produce t a b c d");
    assert_eq!(user.ok("consume t -g g -n 1 --values"), "a\n");
    assert_eq!(user.ok("record read t -g g --values"), "b\nc\nd\n");
    user.ok("group seek g --to start --dry-run");
    user.fails("group seek g --to 2", &["--to-offset"]);
    let moved = json!([{"topic": "t", "partition": 0, "before": 4, "after": 3}]);
    assert_eq!(user.json("group seek g --shift-by -1"), moved);
    assert_eq!(user.json("group seek copy --to-group g")[0]["after"], 3);
    user.ok("topic create u -p 2");
    let some = user.json("group seek copy --to start --topics t,u:1 --dry-run");
    assert!(some[1]["partition"] == 1 && some[2].is_null(), "{some}");
    user.ok("group seek copy --to start --topic u:0,1");
    user.ok("group seek copy --to start --topics u");
    user.fails("group offset-delete copy -t t -t u:0,2", &["no offset in u:2"]);
    user.ok("group offset-delete copy -t t -t u:0");
    let left = user.json("group show copy");
    assert!(left[0]["partition"] == 1 && left[1].is_null(), "{left}");
    user.fails("group delete absent copy", &["group absent does not exist", "deleted copy"]);

    let mut member = user.command("topic consume t -g g --values").spawn().expect("a member");
    let mut lines = BufReader::new(member.stdout.take().expect("its output")).lines();
    let first = lines.next();
    let shown = user.seen("group show g");
    let sought = user.command("group seek g --to end").output();
    member.kill().and_then(|()| member.wait()).expect("the member ends");
    assert_eq!(first.expect("a record").expect("text"), "d");
    assert!(shown.contains(" t:0"));
    assert!(String::from_utf8_lossy(&sought.expect("an answer").stderr).contains("active members"));

    user.fails("topic trim t -o end", &["nothing was deleted"]);
    user.fails("topic trim t -o 5 --execute", &["ends at offset 4"]);
    user.fails("topic trim t -o 9999999999999 --execute", &["--offset @9999999999999"]);
    assert_eq!(user.json("topic trim-prefix t -o 3 --no-confirm")[0]["records"], 3);
    assert_eq!(user.ok("record read t --values"), "d\n");
}

#[test]
fn binary_records_are_copied_exactly() {
    let user = User::new("short-binary");
    user.ok("topic create a b -p 2");
    user.run("record write a -p 1 --key-until : -H h:v", b"\xfd:\x01\xff\n:\n", 0);
    let tombstone = br#"{"value":null,"headers":[{"key":"h","value_base64":"Cv4="}]}"#;
    user.run("record write a -p 1 --from-json", tombstone, 0);
    let read = user.ok("record read a --raw --format json");
    assert!(["/Q==", "Af8=", "Cv4="].iter().all(|bytes| read.contains(bytes)), "{read}");
    user.run("record write b --from-json --keep-partitions", read.as_bytes(), 0);
    assert_eq!(user.ok("record read b --raw --format json"), read);
    assert_eq!(user.run("record read b --values", b"", 0).stdout, b"\x01\xff\n\n\n");
    user.run("record write b -p 1", b"[1.10]\n", 0);
    let values = user.ok("record read b --values --format json");
    assert_eq!(values, "{\"value_base64\":\"Af8=\"}\n\"\"\nnull\n[1.10]\n");
    assert!(user.ok("record read b").contains("\\xff"));
    user.fails(r#"record write b --from-json {"key":"k"}"#, &["record 1: value must be"]);
    user.fails(r#"record write b --from-json {"valu":""}"#, &["unknown field"]);
    user.fails(r#"record write b --from-json {"value":"x","value_base64":"/Q=="}"#, &["differs"]);
    for (line, input) in [
        ("record read a --values", String::new()),
        ("record write b", user.ok("record read a --raw")),
        ("record write b", read),
    ] {
        let errors = user.run(line, input.as_bytes(), 0).stderr;
        assert!(String::from_utf8_lossy(&errors).contains("to copy records exactly"), "{input}");
    }
}

#[test]
fn a_write_warns_of_what_is_probably_a_mistake() {
    let user = User::new("short-mistakes");
    let errors = |line: &str, input: &str| {
        String::from_utf8(user.run(line, input.as_bytes(), 0).stderr).expect("UTF-8")
    };
    let indented = "{\n  \"n\": 1\n}\n";
    assert!(errors("record write t a", "").contains("topic t did not exist, and was created"));
    // Without the profile's URL, a registry that nobody has used is left alone.
    let write = format!("record write t --server 127.0.0.1:{}", user.0.port);
    assert_eq!(errors(&write, "{}\n"), "wrote 1 record to t\n");
    assert!(!user.ok("topic").contains("_schemas"));
    assert!(errors("record write t", "b\n\n").contains("line 2 is blank"));
    assert!(errors("record write t", indented).contains("line 1 is only the start of a JSON"));
    assert_eq!(user.ok("record read t --values"), format!("a\n{{}}\nb\n\n{indented}"));

    user.file("order.json", indented);
    assert!(errors("record write t order.json", "").contains("not that file's content"));
    user.fails("record write f --file order.json --file absent", &["absent: "]);
    assert!(
        errors("record write f --file order.json --file -", "x\ny").contains("wrote 2 records")
    );
    let written = user.ok("record read f --format json");
    let value = |line| serde_json::from_str::<Value>(line).expect("JSON")["value"].take();
    assert_eq!(written.lines().map(value).collect::<Vec<_>>(), [indented, "x\ny"]);

    user.file("s.avsc", r#"{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}"#);
    user.ok("schema create f-value --schema s.avsc");
    assert!(errors("record write f --file order.json", "").contains("pass --value-schema"));
    assert_eq!(errors("record write f --file - --value-schema", indented), "wrote 1 record to f\n");
}

#[test]
fn a_tombstone_finds_the_partitions_of_its_key() {
    let user = User::new("short-tombstone");
    user.ok("topic create t -p 50 -c cleanup.policy=compact");
    let partitions = |line: &str| -> Vec<u64> {
        let written = user.ok(&format!("record write t --key tea --format json {line}"));
        let parsed = written.lines().map(|it| serde_json::from_str::<Value>(it).expect("JSON"));
        parsed.map(|it| it["partition"].as_u64().expect("a partition")).collect()
    };
    let librdkafka = partitions("1 --partitioner crc32");
    assert_eq!(partitions("--tombstone"), librdkafka);
    let java = partitions("2");
    assert_ne!(java, librdkafka);
    assert_eq!(partitions("--tombstone --partitioner murmur2"), java);
    let mut both = [java, librdkafka].concat();
    both.sort_unstable();
    assert_eq!(partitions("--tombstone"), both);
}

#[test]
fn the_topic_limits_the_size_of_a_record() {
    let user = User::new("short-large");
    let input = format!("a\n{}\nc\n", "b".repeat(1_100_000));
    user.ok("topic create large -c max.message.bytes=2000000");
    user.run("record write large", input.as_bytes(), 0);
    assert_eq!(user.ok("record read large --values").len(), input.len());
    let errors = user.run("record write small", input.as_bytes(), 1).stderr;
    assert!(String::from_utf8_lossy(&errors).contains("the first that failed is record 2"));
    assert_eq!(user.ok("record read small --values"), "a\n");
    user.run("record write small -z zstd", input.as_bytes(), 0);
}

#[test]
fn a_count_from_the_end_leaves_out_transaction_markers() {
    let user = User::new("short-markers");
    user.run("record write t", b"a\nb\n", 0);
    user.ok(&format!(
        "kafka-producer-perf-test --bootstrap-server 127.0.0.1:{} --topic t --num-records 1 \
         --record-size 1 --throughput 1000 --transaction-duration-ms 60000",
        user.0.port
    ));
    // This read waits for the marker.
    let all = user.ok("record read t --values");
    assert_eq!(user.ok("record read t --values --from -1"), all[4..]);
    assert_eq!(user.ok("record read t --values --from -2"), all[2..]);
    assert_eq!(user.ok("record read t --values --from -9"), all);
    assert_eq!(user.json("group seek g --to=-1 --topics t")[0]["after"], 2);
}

#[test]
fn a_read_says_that_it_waits_for_a_transaction() {
    let user = User::new("short-transaction");
    let server = format!("--bootstrap-server 127.0.0.1:{} --topic t", user.0.port);
    user.ok("topic create t");
    // With a throughput of 0 the producer stops after its first records, so it never commits.
    let produce = format!(
        "kafka-producer-perf-test {server} --num-records 50 --record-size 1 --throughput 0 \
         --transaction-duration-ms 900000 --command-property transaction.timeout.ms=900000"
    );
    let mut producer = user.command(&produce).spawn().expect("a producer");
    user.ok(&format!(
        "kafka-console-consumer {server} --partition 0 --offset 0 --max-messages 1 --timeout-ms 50000"
    ));
    producer.kill().and_then(|()| producer.wait()).expect("the producer ends");
    let mut reader = user.command("record read t").spawn().expect("a reader");
    let warning = BufReader::new(reader.stderr.take().expect("its errors")).lines().next();
    reader.kill().and_then(|()| reader.wait()).expect("the reader ends");
    assert!(warning.expect("a line").expect("text").contains("open transaction in t-0"));
}

#[test]
fn schemas_are_managed_in_the_cluster_of_the_profile() {
    let user = User::new("short-schemas");
    user.file("a.avsc", r#""string""#);
    user.file("b.avsc", r#""int""#);
    assert_eq!(user.json("registry schema create s --schema a.avsc")[0]["id"], 1);
    assert_eq!(user.ok("schema get s"), "\"string\"\n");
    assert!(user.run("schema check s --schema b.avsc", b"", 1).stdout.starts_with(b"incompatible"));
    assert_eq!(user.ok("schema check absent --schema a.avsc"), "the subject has no version yet\n");
    user.ok("schema compatibility s --level none");
    assert_eq!(user.json("schema compatibility s")[0]["level"], "NONE");
    user.ok("schema create s --schema b.avsc");
    assert_eq!(user.json("schema")[0], user.json("schema ls s")[1]);
    assert!(!user.seen("group").contains("schema-registry"));
    user.fails("schema delete absent s", &["ottla: absent: ", "deleted s"]);
    user.ok("schema create t-value --schema b.avsc");
    user.ok("record write t --value-schema 7");
    let write = format!("record write t --from-json {}", user.json("record read t"));
    user.fails(&write, &["value was decoded"]);
    user.ok(&format!("{write} --value-schema"));

    let controller = format!("--server 127.0.0.1:{}", user.0.controller_port);
    user.ok(&format!("profile create other {controller}"));
    user.fails("topic", &["controller listener"]);
    user.ok("--profile own topic");
    user.fails(&format!("topic --profile own {controller}"), &["cannot be combined"]);
    user.fails("profile use ../own", &["invalid profile name"]);
    user.fails("profile delete absent other", &["absent", "deleted profile other"]);
    user.fails("profile current", &["no profile"]);
}

#[test]
fn the_tasks_of_the_guide_take_no_more_words_than_in_rpk() {
    let user = User::new("short-rpk");
    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guide/cli.md");
    let guide = std::fs::read_to_string(guide).expect("the guide");
    let mut outputs = Vec::new();
    for row in guide.lines().filter(|line| line.contains("| `rpk ")) {
        let [_, rpk, _, ottla, _] = row.split('`').collect::<Vec<_>>()[..] else { panic!("{row}") };
        assert!(ottla.split(' ').count() <= rpk.split(' ').count(), "{row}");
        let input = if ottla.contains("write") { "apples\n" } else { "" };
        let output = user.run(&ottla["ottla ".len()..], input.as_bytes(), 0).stdout;
        outputs.push(String::from_utf8(output).expect("UTF-8"));
    }
    assert_eq!(outputs.len(), 10);
    // The last ten and the group get the record, but the time range does not.
    assert_eq!(outputs.iter().filter(|it| it.contains("apples")).count(), 2, "{outputs:?}");
    assert_eq!(user.ok("config get topic orders retention.ms"), "604800000\n");
    assert_eq!(user.ok("config get topic orders retention.bytes"), "1000000000\n");
    assert_eq!(user.ok("record read orders --values"), "");
}

#[test]
fn a_printed_time_starts_and_ends_a_read() {
    let user = User::new("short-times");
    user.ok("topic create t -c retention.ms=-1");
    let first: i64 = 1_700_000_000_250;
    for (value, time) in [("a", first), ("b", first + 1), ("c", first + 2)] {
        user.ok(&format!("record write t --from-json {}", json!({"value": value, "time": time})));
    }
    let in_json = user.json("record read t -o 1 -n 1")["time"].to_string();
    let in_table = "2023-11-14 22:13:20.251";
    assert!(user.ok("record read t -o 1 -n 1").contains(in_table));
    for time in [in_json.as_str(), in_table] {
        for (line, values) in [("record read t --from", "b\nc\n"), ("consume t --until", "a\n")] {
            let output = user.command(line).args([time, "--values"]).output().expect("it ends");
            assert_eq!(String::from_utf8_lossy(&output.stdout), values, "{line} {time}");
        }
    }
    assert_eq!(user.ok("consume t -o 1:2 --values"), "b\n");
    user.fails("record read t --until 1 --follow", &["cannot be combined with --follow"]);
    let errors = user.run("record read t --from 1700000000", b"", 0).stderr;
    assert!(String::from_utf8_lossy(&errors).contains("beyond the end of the topic, 3"));
}

#[test]
fn a_newcomers_guesses_work_or_name_the_next_step() {
    let user = User::new("short-guesses");
    assert_eq!(user.ok("version"), user.ok("--version"));
    assert!(user.ok("--help").lines().count() < 30 && !user.ok("--help").contains("tenant"));
    assert!(user.ok("help --all").contains("\n  tenant "));
    assert!(user.ok("status").contains("is reachable"));

    user.ok("topic create prices -c cleanup.policy=compact");
    user.ok("record write prices 1 --key tea");
    assert!(user.seen("topic").contains("RECORDS (ESTIMATE)"));
    for line in ["topic trim prices -o end", "topic trim prices -o end --execute"] {
        user.fails(line, &["cleanup.policy=compact it keeps", "--tombstone"]);
    }
    user.fails("config set topic prices retention.ms=soon", &["`ottla config show topic NAME"]);

    user.file("marked.avsc", "\u{feff}\"string\"");
    user.ok("schema create marked --schema marked.avsc");
    assert_eq!(user.ok("schema get marked"), "\"string\"\n");
}
