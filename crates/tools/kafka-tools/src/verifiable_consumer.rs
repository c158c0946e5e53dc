//! `kafka-verifiable-consumer`: reads a topic as a member of a group and reports all events as
//! JSON.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{ConsumedRecord, Consumer, Rebalance, TopicPartition};
use env::Env;
use wire::{ErrorCode, Str};

use crate::arguments::{Arguments, Takes, optional, required};
use crate::clients::consumer_config;
use crate::connect::{client_config, connect};
use crate::error::{Error, exit_code_after};
use crate::exception::message;
use crate::options::{Given, Refusal};
use crate::properties::Properties;
use crate::terminal::Terminal;
use crate::verifiable_producer::config_file;

pub(crate) const OPTIONS: Arguments = Arguments {
    name: "verifiable-consumer",
    about: "Consumes a topic in a consumer group and prints JSON events to stdout: rebalances, \
         consumed records and offset commits.",
    arguments: &[
        required(&["--bootstrap-server"], Takes::Text, "The brokers to connect to.")
            .called("HOST1:PORT1[,HOST2:PORT2[...]]"),
        required(&["--topic"], Takes::Text, "The topic."),
        optional(
            &["--group-protocol"],
            Takes::Text,
            "The group protocol (CLASSIC, CONSUMER; default: classic).",
        )
        .called("GROUP-PROTOCOL"),
        optional(
            &["--group-remote-assignor"],
            Takes::Text,
            "The server-side assignor; only with the CONSUMER protocol.",
        )
        .called("GROUP-REMOTE-ASSIGNOR"),
        required(&["--group-id"], Takes::Text, "The group.").called("GROUP-ID"),
        optional(&["--group-instance-id"], Takes::Text, "The instance ID, for static membership.")
            .called("GROUP-INSTANCE-ID"),
        optional(
            &["--max-messages"],
            Takes::Integer,
            "The number of records to consume; -1 (the default) for no limit.",
        )
        .called("MAX-MESSAGES"),
        optional(&["--session-timeout"], Takes::Integer, "The session timeout in milliseconds.")
            .called("TIMEOUT-MS"),
        optional(&["--verbose"], Takes::Nothing, "Print an event for every record."),
        optional(&["--enable-autocommit"], Takes::Nothing, "Enable automatic offset commits."),
        optional(
            &["--close-timeout"],
            Takes::Integer,
            "The timeout in milliseconds for closing the consumer (default: 30000).",
        )
        .called("CLOSE-TIMEOUT-MS"),
        optional(
            &["--reset-policy"],
            Takes::Text,
            "The offset reset policy: earliest (the default), latest or none.",
        )
        .called("RESET-POLICY"),
        optional(
            &["--assignment-strategy"],
            Takes::Text,
            "The client-side assignor; only with the CLASSIC protocol.",
        )
        .called("ASSIGNMENT-STRATEGY"),
        optional(&["--consumer.config"], Takes::Text, "(DEPRECATED) Use --command-config.")
            .called("CONFIG-FILE"),
        optional(&["--command-config"], Takes::Text, "A consumer properties file.")
            .called("CONFIG-FILE"),
    ],
    commands: &[],
    empty_asks_for_help: true,
    example: "kafka-verifiable-consumer --bootstrap-server localhost:9092 --topic orders --group-id readers --max-messages 10",
    help_fails: true,
    refusal: Refusal::WithHelp,
};

/// The timeout of a poll. Its length does not matter.
const TIMEOUT: Duration = Duration::from_secs(60);
const ASSIGNORS: &str = "org.apache.kafka.clients.consumer.";

struct Settings {
    topic: Str,
    /// `None` means no limit.
    count: Option<usize>,
    is_verbose: bool,
    commits_itself: bool,
    close_timeout: Duration,
    properties: Properties,
}

fn settings(files: &env::Files, given: &Given, terminal: &mut Terminal) -> Result<Settings, Error> {
    let mut properties = config_file(files, given, ("consumer.config", &OPTIONS), terminal)?;
    let protocol = given.one("group-protocol")?.unwrap_or("classic");
    match protocol.to_ascii_lowercase().as_str() {
        "classic" => {}
        "consumer" => {
            return Err(Error::Refused(
                "this tool does not support the 'consumer' group protocol (KIP-848) yet; use \
                 --group-protocol classic"
                    .to_owned(),
            ));
        }
        _ => {
            return Err(Error::Refused(format!(
                "No enum constant org.apache.kafka.clients.consumer.GroupProtocol.{}",
                protocol.to_uppercase()
            )));
        }
    }
    let strategy = given.one("assignment-strategy")?.unwrap_or("RangeAssignor");
    if strategy.strip_prefix(ASSIGNORS).unwrap_or(strategy) != "RangeAssignor" {
        return Err(Error::Refused(format!(
            "cannot load the Java class {strategy}; only {ASSIGNORS}RangeAssignor is supported"
        )));
    }
    if let Some(timeout) = given.one("session-timeout")? {
        properties.set("session.timeout.ms", timeout);
    }
    properties.set("group.id", given.one("group-id")?.unwrap_or_default());
    if let Some(instance) = given.one("group-instance-id")? {
        properties.set("group.instance.id", instance);
    }
    properties.set("enable.auto.commit", given.has("enable-autocommit"));
    properties.set("auto.offset.reset", given.one("reset-policy")?.unwrap_or("earliest"));
    let close_timeout_ms = given.parsed::<i32>("close-timeout")?.unwrap_or(30_000);
    let close_timeout_ms = u64::try_from(close_timeout_ms)
        .map_err(|_| Error::Refused("The timeout cannot be negative.".to_owned()))?;
    let count = given.parsed::<i32>("max-messages")?.unwrap_or(-1);
    Ok(Settings {
        topic: Str::copy_from(given.one("topic")?.unwrap_or_default()),
        count: usize::try_from(count).ok(),
        is_verbose: given.has("verbose"),
        commits_itself: given.has("enable-autocommit"),
        close_timeout: Duration::from_millis(close_timeout_ms),
        properties,
    })
}

/// Runs the tool.
///
/// # Errors
/// As in Apache Kafka's tool, an error of the consumer ends the run, but is not a failure.
pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let settings = settings(env.files(), given, terminal)?;
    let servers = given.one("bootstrap-server")?.unwrap_or_default();
    let client = client_config(servers, "consumer-1", &settings.properties)?;
    let config = consumer_config(&settings.properties)?;
    let asked_to_end = env.termination();
    let cluster = connect(env, client, terminal).await?;
    let consumer = Consumer::new(&cluster, config);
    let mut run = Run { env, consumer, settings: &settings, terminal, read: 0 };
    run.tell("startup_complete", "")?;
    run.terminal.flush()?;
    let ended = tokio::select! {
        biased;
        asked = asked_to_end => Some(asked),
        result = Box::pin(run.read_all()) => match result {
            Ok(()) => None,
            Err(Error::Client(error)) => {
                let text = "ERROR Error during processing, terminating consumer process";
                run.terminal.print_error(format!("{text}: {}", message(&error)));
                None
            }
            Err(other) => return Err(other),
        },
    };
    if ended.is_some() {
        run.tell("shutdown_requested", "")?;
    }
    run.tell_rebalances()?;
    let left = run.consumer.assignment();
    if !left.is_empty() {
        run.tell("partitions_revoked", &partitions(&left))?;
    }
    let Run { consumer, terminal, .. } = run;
    tokio::select! {
        biased;
        closed = Box::pin(consumer.close()) => if let Err(error) = closed {
            tracing::debug!("could not leave the group: {error}");
        },
        () = env.sleep(settings.close_timeout) => tracing::debug!("leaving the group timed out"),
    }
    tell(env, terminal, "shutdown_complete", "")?;
    match ended {
        None => tell(env, terminal, "shutdown_requested", ""),
        Some(asked) => Err(Error::Ended(exit_code_after(asked?))),
    }
}

/// Prints an event. `fields` is JSON with a comma before each field.
fn tell(env: &Env, terminal: &mut Terminal, name: &str, fields: &str) -> Result<(), Error> {
    let now = env.clock().wall_ms();
    terminal.print(format!("{{\"timestamp\":{now},\"name\":\"{name}\"{fields}}}"))?;
    Ok(())
}

fn text(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn place((topic, partition): &TopicPartition) -> String {
    format!("\"topic\":{},\"partition\":{partition}", text(topic))
}

fn partitions(all: &[TopicPartition]) -> String {
    let all: Vec<String> = all.iter().map(|at| format!("{{{}}}", place(at))).collect();
    format!(",\"partitions\":[{}]", all.join(","))
}

struct Run<'a> {
    env: &'a Env,
    consumer: Consumer,
    settings: &'a Settings,
    terminal: &'a mut Terminal,
    read: usize,
}

impl Run<'_> {
    fn tell(&mut self, name: &str, fields: &str) -> Result<(), Error> {
        tell(self.env, self.terminal, name, fields)
    }

    fn tell_rebalances(&mut self) -> Result<(), Error> {
        for (_, rebalance) in self.consumer.take_rebalances() {
            let (name, of) = match &rebalance {
                Rebalance::Assigned(of) => ("partitions_assigned", of),
                // Apache Kafka's tool reports both in the same way.
                Rebalance::Revoked(of) | Rebalance::Lost(of) => ("partitions_revoked", of),
            };
            let fields = partitions(of);
            self.tell(name, &fields)?;
        }
        Ok(())
    }

    async fn read_all(&mut self) -> Result<(), Error> {
        self.consumer.subscribe(std::slice::from_ref(&self.settings.topic));
        while self.settings.count.is_none_or(|count| self.read < count) {
            let polled = self.consumer.poll_once(TIMEOUT).await;
            self.tell_rebalances()?;
            let records = polled?;
            if !records.is_empty() {
                let offsets = self.take(&records)?;
                if !self.settings.commits_itself {
                    self.commit(&offsets).await?;
                }
            }
            self.terminal.flush()?;
        }
        Ok(())
    }

    /// Reports records up to the limit. Returns the offsets after them.
    fn take(&mut self, records: &[ConsumedRecord]) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        let mut offsets = BTreeMap::new();
        let mut summaries = Vec::new();
        let same = |one: &ConsumedRecord, other: &ConsumedRecord| {
            one.partition == other.partition && one.topic == other.topic
        };
        for of_partition in records.chunk_by(same) {
            let left = self.settings.count.map_or(usize::MAX, |count| count - self.read);
            let of_partition = &of_partition[..of_partition.len().min(left)];
            let (Some(first), Some(last)) = (of_partition.first(), of_partition.last()) else {
                break;
            };
            let at = (first.topic.clone(), first.partition);
            summaries.push(format!(
                "{{{},\"count\":{},\"minOffset\":{},\"maxOffset\":{}}}",
                place(&at),
                of_partition.len(),
                first.offset,
                last.offset
            ));
            if self.settings.is_verbose {
                for record in of_partition {
                    self.tell_of(record)?;
                }
            }
            offsets.insert(at, last.offset + 1);
            self.read += of_partition.len();
        }
        let fields =
            format!(",\"count\":{},\"partitions\":[{}]", records.len(), summaries.join(","));
        self.tell("records_consumed", &fields)?;
        Ok(offsets)
    }

    fn tell_of(&mut self, record: &ConsumedRecord) -> Result<(), Error> {
        let part = |part: &Option<bytes::Bytes>| match part {
            Some(bytes) => text(&String::from_utf8_lossy(bytes)),
            None => "null".to_owned(),
        };
        let fields = format!(
            ",\"key\":{},\"value\":{},{},\"offset\":{}",
            part(&record.key),
            part(&record.value),
            place(&(record.topic.clone(), record.partition)),
            record.offset
        );
        self.tell("record_data", &fields)
    }

    async fn commit(&mut self, offsets: &BTreeMap<TopicPartition, i64>) -> Result<(), Error> {
        let (mut error, mut success) = (String::new(), true);
        match self.consumer.commit_offsets(offsets).await {
            Ok(()) => {}
            Err(fenced @ client_core::Error::Refused { code: ErrorCode::FencedInstanceId, .. }) => {
                return Err(fenced.into());
            }
            Err(refused) => {
                error = format!(",\"error\":{}", text(&message(&refused)));
                success = false;
            }
        }
        let offsets = offsets.iter().map(|(at, o)| format!("{{{},\"offset\":{o}}}", place(at)));
        let offsets = offsets.collect::<Vec<_>>().join(",");
        let fields = format!(",\"offsets\":[{offsets}]{error},\"success\":{success}");
        self.tell("offsets_committed", &fields)
    }
}
