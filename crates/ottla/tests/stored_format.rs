//! Opens a log directory of format version 2: what the products stored at commit bf4255c.
//!
//! `format_2/record.py` recorded the records of the internal topics, the console's files and some
//! responses from a build of 19c0029e, which has the same product code in other crates. Never record
//! them again to make a test pass: a change of format needs a migration. The log segments themselves
//! are Apache Kafka's, and tested with `log`.

use std::fs;
use std::io::Write;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};

use crate::process::{BINARY, Process};

const TIMEOUT: Duration = Duration::from_secs(120);
const DAY_FILE: &str = "ottla-day.json";
const DAY_STEP_SECONDS: u64 = 120;

/// A node on a directory that was filled from the fixtures.
struct Restored {
    node: Process,
    placeholders: Placeholders,
}

struct Placeholders {
    directory: PathBuf,
    /// Stands for the webhook, the exporter's destination and other workers; it never responds.
    peer: TcpListener,
}

impl Placeholders {
    fn read(&self, fixture: &Path) -> String {
        let text = fs::read_to_string(fixture).expect("a fixture");
        let peer = self.peer.local_addr().expect("an address").to_string();
        text.replace("{directory}", &self.directory.to_string_lossy()).replace("{peer}", &peer)
    }
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/format_2").join(name)
}

/// Returns the fixtures in a directory whose names are `wanted`.
fn fixtures(directory: &str, wanted: fn(&str) -> bool) -> Vec<(String, PathBuf)> {
    let entries = fs::read_dir(fixture(directory)).expect("fixtures");
    let entries = entries.map(|entry| entry.expect("a fixture"));
    let named = entries.map(|entry| (entry.file_name().display().to_string(), entry.path()));
    named.filter(|(name, _)| wanted(name)).collect()
}

/// Runs one of Kafka's tools against a node, and returns its output.
fn tool(node: &Process, words: &str, input: &str) -> String {
    let mut command = Command::new(BINARY);
    command
        .args(words.split(' '))
        .args(["--bootstrap-server", &format!("127.0.0.1:{}", node.port)]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the tool starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("the tool reads");
    let output = child.wait_with_output().expect("the tool exits");
    assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Moves the recorded metrics to the present, since the console keeps only the last day.
fn ending_now(day: &str) -> String {
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
    let mut day: Value = serde_json::from_str(day).expect("JSON");
    day["last"] = json!(now.as_secs() / DAY_STEP_SECONDS);
    day.to_string()
}

impl Restored {
    /// Writes the `wanted` topics and files with a node whose products are idle, then restarts it.
    fn start(name: &str, wanted: fn(&str) -> bool) -> Self {
        let peer = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = peer.local_addr().expect("an address");
        let writer = Process::start_with(name, &format!("console.connect.url=http://{address}\n"));
        let placeholders = Placeholders { directory: writer.folder.clone(), peer };
        for (name, path) in fixtures("topics", wanted) {
            let (topic, text) = (name.trim_end_matches(".txt"), placeholders.read(&path));
            let (header, records) = text.split_once('\n').expect("a header");
            let partitions = header.strip_prefix("partitions=").expect("a partition count");
            let options = format!("--partitions {partitions} --config cleanup.policy=compact");
            tool(&writer, &format!("kafka-topics --create --topic {topic} {options}"), "");
            let options = "--reader-property parse.key=true --reader-property null.marker=null";
            tool(&writer, &format!("kafka-console-producer --topic {topic} {options}"), records);
        }
        for topic in ["lines", "visits"] {
            tool(&writer, &format!("kafka-topics --create --topic {topic} --partitions 1"), "");
        }
        let directory = writer.stop();
        for (name, path) in fixtures("files", wanted) {
            let text = placeholders.read(&path);
            let text = if name == DAY_FILE { ending_now(&text) } else { text };
            fs::write(directory.join("node/data").join(name), text).expect("a file");
        }
        fs::write(directory.join("lines.txt"), "one\ntwo\n").expect("a file");
        fs::write(directory.join("empty.txt"), "").expect("a file");
        let config = directory.join("node/server.properties").display().to_string();
        let words = ["start", &config, "--override", "connect.listeners=http://127.0.0.1:0"];
        Self { node: Process::restart_at_home(directory, &words), placeholders }
    }

    /// Sends a GET request, or a POST if there is a body. Returns null unless the response is JSON.
    fn request(&self, service: &str, path: &str, body: Option<&Value>) -> Value {
        let port = match service {
            "schemas" => self.node.schemas_port,
            "connect" => self.node.connect_port.expect("Kafka Connect is served"),
            _ => self.node.console_port,
        };
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*", "--max-time", "60"]);
        if let Some(body) = body {
            curl.args(["-H", "Content-Type: application/json", "--data", &body.to_string()]);
        }
        let output =
            curl.arg(format!("http://127.0.0.1:{port}{path}")).output().expect("curl runs");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Expects the recorded responses for the paths that begin with `prefix`. They may take a
    /// moment, since the products load their topics in the background.
    fn responds_as_recorded(&self, prefix: &str) {
        let responses = self.placeholders.read(&fixture("responses.txt"));
        let rows = responses.lines().map(|line| line.splitn(4, '\t').collect::<Vec<_>>());
        let rows: Vec<_> = rows.filter(|row| row[1].starts_with(prefix)).collect();
        assert!(!rows.is_empty(), "no response is recorded for {prefix}");
        for row in rows {
            let [service, path, pointer, expected] = row[..] else { panic!("{row:?}") };
            let expected: Value = serde_json::from_str(expected).expect("JSON");
            let deadline = Instant::now() + TIMEOUT;
            loop {
                let response = self.request(service, path, None);
                if response.pointer(pointer) == Some(&expected) {
                    break;
                }
                assert!(Instant::now() < deadline, "{path} {pointer}: {response}, not {expected}");
            }
        }
    }
}

#[test]
fn a_directory_of_format_version_2_opens_and_its_products_resume() {
    let restored = Restored::start("format-2", |_| true);
    restored.responds_as_recorded("/");

    // Ids 1 to 5 are taken, the last by a deleted subject.
    let schema = json!({"schema": "\"long\""});
    let registered = restored.request("schemas", "/subjects/new-value/versions", Some(&schema));
    assert_eq!(registered["id"], 6, "{registered}");

    // The topic is empty here, so a source that lost its offset would begin with "one".
    let file = fs::File::options().append(true).open(restored.node.folder.join("lines.txt"));
    file.expect("the source's file").write_all(b"three\n").expect("a line");
    let options = "--partition 0 --offset earliest --max-messages 1 --timeout-ms 120000";
    let first =
        tool(&restored.node, &format!("kafka-console-consumer --topic lines {options}"), "");
    assert!(first.contains("three"), "{first}");

    let day = restored.placeholders.read(&fixture("files").join(DAY_FILE));
    let day: Value = serde_json::from_str(&day).expect("JSON");
    let recorded = day["topics"]["visits"].as_array().expect("a series");
    let history = restored.request("console", "/api/history?topic=visits", None);
    let shown = history["series"]["written"].as_array();
    assert!(shown.is_some_and(|shown| shown.starts_with(recorded)), "{history}");
}

#[test]
fn alerts_of_format_version_2_are_read_from_the_topic_alone() {
    let restored = Restored::start("format-2-alerts-topic", |name| name == "_ottla_alerts.txt");
    restored.responds_as_recorded("/api/alerts");
}

#[test]
fn alerts_of_format_version_2_are_read_from_the_file_alone() {
    let restored = Restored::start("format-2-alerts-file", |name| name == "ottla-alerts.json");
    restored.responds_as_recorded("/api/alerts");
}
