//! Replays scripts with the results that Kafka Streams gave for them.
//!
//! `interop/streams/test_oracle.py` generates such transcripts; `STREAMS_RECORD=1` rewrites the one
//! beside this file. Results start with "> "; "! invalid" stands for a rejected topology.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use streams_core::*;

use crate::script::Line;
use crate::topologies::Topologies;

#[derive(Default)]
struct Run {
    topologies: Topologies,
    config: TaskConfig,
    driver: Option<TopologyTestDriver>,
    /// Everything that was written, for restoring.
    topics: BTreeMap<String, Vec<RawRecord>>,
}

/// A zero is a period, and other unprintable bytes are in hex after a percent sign.
fn show(bytes: Option<&Bytes>) -> String {
    let byte = |&byte: &u8| match byte {
        0 => ".".to_owned(),
        b'!'..=b'~' if !b".%".contains(&byte) => char::from(byte).to_string(),
        _ => format!("%{byte:02x}"),
    };
    bytes.map_or_else(|| "null".into(), |b| format!("'{}'", b.iter().map(byte).collect::<String>()))
}

impl Run {
    fn execute(&mut self, line: &Line) -> Result<Vec<String>, Error> {
        match (&*line.verb, &mut self.driver) {
            ("case", _) => {}
            ("settings", _) => self.configure(line),
            ("build", _) => return self.build(),
            ("wait", Some(driver)) => driver.advance_wall_clock(line.duration("ms"))?,
            ("pipe", Some(driver)) => {
                let bytes = |name| line.option(name).filter(|text| *text != "null");
                let bytes = |name| bytes(name).map(|text| Bytes::from(text.to_owned()));
                let header = bytes("header").map(|h| Header { key: "h".into(), value: Some(h) });
                let record = RawRecord {
                    offset: 0,
                    timestamp: line.number("time"),
                    key: bytes("key"),
                    value: bytes("value"),
                    headers: header.into_iter().collect(),
                };
                driver.pipe_raw(line.get("topic"), record)?;
            }
            _ => self.topologies.add(line),
        }
        Ok(self.outputs())
    }

    fn configure(&mut self, line: &Line) {
        self.topologies.disk = line.number("disk") == 1;
        self.config.cache_max_bytes = (line.number("cache") as usize) << 24;
        self.config.outer_join_emit_interval_ms = line.number("interval");
        self.config.window_emit_interval_ms = line.number("interval");
        self.config.processing_handler = Arc::new(|error: &Error| match error.message() {
            "panicked: deliberate" => ErrorResponse::Continue,
            _ => ErrorResponse::Fail,
        });
    }

    fn build(&mut self) -> Result<Vec<String>, Error> {
        let topology = self.topologies.builder.build()?;
        self.driver =
            Some(TopologyTestDriver::with_config(&topology, "test", self.config.clone(), 0)?);
        let metadata = topology.metadata("test");
        let mut topics = Vec::new();
        for part in &metadata.subtopologies {
            topics.extend(part.sources.iter().filter_map(|source| source.repartition.as_ref()));
            topics.extend(part.stores.iter().filter_map(|store| store.changelog.as_ref()));
        }
        topics.sort_by_key(|topic| &topic.name);
        let topics = topics.into_iter().map(|InternalTopic { name, partitions, configs }| {
            let configs: Vec<_> =
                configs.iter().map(|(key, value)| format!("{key}={value}")).collect();
            format!("topic {name} {} {{{}}}", partitions.unwrap_or(0), configs.join(", "))
        });
        Ok(topology.describe().lines().map(str::to_owned).chain(topics).collect())
    }

    /// Kafka Streams' buffers log without a timestamp, and suppression in the order of a hash set.
    fn outputs(&mut self) -> Vec<String> {
        let Some(driver) = &mut self.driver else { return Vec::new() };
        let mut lines = Vec::new();
        for topic in driver.produced_topics() {
            let mut records = driver.read_raw(&topic);
            self.topics.entry(topic.to_string()).or_default().extend(records.iter().cloned());
            let suppression =
                topic.to_lowercase().contains("suppress") && topic.ends_with("changelog");
            if suppression {
                records.sort_by(|a, b| a.key.cmp(&b.key));
            }
            for RawRecord { key, value, timestamp, headers, .. } in records {
                let mut text = format!("{topic} {} {}", show(key.as_ref()), show(value.as_ref()));
                if !suppression && !topic.ends_with("-Buffer-changelog") {
                    _ = write!(text, " @{timestamp}");
                }
                for Header { key, value } in headers.iter() {
                    _ = write!(text, " {key}={}", show(value.as_ref()));
                }
                lines.push(text);
            }
        }
        lines
    }
}

/// Runs one case, and describes the first line whose results differ. With `fail_over`, the task is
/// replaced before each record by one that is restored from the changelogs.
fn replay(case: &[&str], fail_over: bool) -> Result<(), String> {
    let mut run = Run::default();
    let invalid = case.last().is_some_and(|last| last.starts_with("! invalid"));
    for step in case.chunk_by(|_, next| next.starts_with(['>', '!'])) {
        // Kafka Streams crashed; what came before still counts.
        if step.last().is_some_and(|last| last.starts_with("! failed")) {
            break;
        }
        if let Some(driver) = run.driver.as_mut().filter(|_| fail_over) {
            let changelog = |topic: &str| run.topics.get(topic).cloned().unwrap_or_default();
            driver.fail_over(changelog).map_err(|error| error.to_string())?;
        }
        let mut actual = match run.execute(&Line::parse(step[0])) {
            Err(_) if invalid => return Ok(()),
            result => result.map_err(|error| format!("{}\n{error}", step[0]))?,
        };
        let mut expected: Vec<_> =
            step[1..].iter().map(|line| line.get(2..).unwrap_or("")).collect();
        if fail_over {
            // The sequence numbers of an empty join buffer start again.
            actual.retain(|line| !line.contains("-Buffer-changelog"));
            expected.retain(|line| !line.contains("-Buffer-changelog"));
        }
        if !invalid && actual != expected {
            let same = actual.iter().zip(&expected).take_while(|(a, b)| a == b).count();
            let expected: Vec<_> = expected.into_iter().skip(same).take(4).collect();
            let actual: Vec<_> = actual.into_iter().skip(same).take(4).collect();
            let (expected, actual) = (expected.join("\n"), actual.join("\n"));
            return Err(format!("{}\nKafka Streams:\n{expected}\nhere:\n{actual}", step[0]));
        }
    }
    match run.topologies.builder.build() {
        Ok(_) if invalid => Err(format!("accepted, but: {}", case[case.len() - 1])),
        _ => Ok(()),
    }
}

/// A restart resets timers, and loses the stores that have no changelog.
fn survives_restarts(case: &[&str]) -> bool {
    let lost = ["interval=1000", "streamTime=", "wallClock=", "unlogged="];
    !case.iter().any(|line| lost.iter().any(|option| line.contains(option)))
}

#[test]
fn results_equal_those_of_kafka_streams() {
    let transcript = match std::env::var("STREAMS_TRANSCRIPT") {
        Ok(path) => std::fs::read_to_string(path).unwrap(),
        Err(_) => include_str!("transcript.txt").to_owned(),
    };
    let lines: Vec<&str> = transcript.lines().collect();
    let (mut cases, mut restarted, mut different) = (0, 0, 0);
    for case in lines.chunk_by(|_, next| !next.starts_with("case ")) {
        let restarts = survives_restarts(case);
        let again = || replay(case, true).map_err(|text| format!("after a restart: {text}"));
        let result = replay(case, false).and_then(|()| if restarts { again() } else { Ok(()) });
        if let Err(difference) = result {
            let script = case.iter().take_while(|line| **line != "build").copied();
            println!("{}\n{difference}\n", script.collect::<Vec<_>>().join("\n"));
            different += 1;
        }
        (cases, restarted) = (cases + 1, restarted + usize::from(restarts));
    }
    println!("{cases} cases, {restarted} of them also with restarts, {different} different");
    assert!(cases > 0 && different == 0);
}
