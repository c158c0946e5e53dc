//! `kafka-verifiable-share-consumer`: reads a topic as a member of a share group and reports all
//! events as JSON.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{AcknowledgeType, Admin, Cluster, ConfigChange, ConsumedRecord, ShareConsumer};
use env::Env;
use serde_json::Value;
use wire::Str;

use crate::arguments::{Arguments, Takes, optional, required};
use crate::clients::consumer_config;
use crate::connect::{client_config, connect};
use crate::error::{Error, exit_code_after};
use crate::events::{event, object};
use crate::exception::message;
use crate::java::hash_order;
use crate::options::{Given, Refusal};
use crate::properties::Properties;
use crate::terminal::Terminal;

pub(crate) const OPTIONS: Arguments = Arguments {
    name: "verifiable-share-consumer",
    about: "Consumes a topic in a share group and prints JSON events to stdout: consumed \
            records and acknowledged offsets.",
    arguments: &[
        required(&["--bootstrap-server"], Takes::Text, "The brokers to connect to.")
            .called("HOST1:PORT1[,HOST2:PORT2[...]]"),
        required(&["--topic"], Takes::Text, "The topic."),
        required(&["--group-id"], Takes::Text, "The share group.").called("GROUP-ID"),
        optional(
            &["--max-messages"],
            Takes::Integer,
            "The number of records to consume; -1 (the default) for no limit.",
        )
        .called("MAX-MESSAGES"),
        optional(&["--verbose"], Takes::Nothing, "Print an event for every record."),
        optional(
            &["--acknowledgement-mode"],
            Takes::Text,
            "The acknowledgement mode: auto (the default), sync or async.",
        )
        .called("ACKNOWLEDGEMENT-MODE"),
        optional(
            &["--ack-pattern"],
            Takes::Text,
            "A comma-separated cycle of accept, release and reject. The record's offset modulo its \
             length selects the acknowledgement.",
        )
        .called("ACK-PATTERN"),
        optional(
            &["--offset-reset-strategy"],
            Takes::Text,
            "The offset reset strategy to set on the group: earliest or latest.",
        )
        .called("OFFSET-RESET-STRATEGY"),
        optional(&["--command-config"], Takes::Text, "A consumer properties file.")
            .called("CONFIG-FILE"),
    ],
    commands: &[],
    empty_asks_for_help: true,
    example: "kafka-verifiable-share-consumer --bootstrap-server localhost:9092 --topic orders --group-id queue --max-messages 10",
    help_fails: true,
    refusal: Refusal::WithHelp,
};

/// The timeout of a poll.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The resource type of groups in requests about configurations.
const GROUP_RESOURCE: i8 = 32;

struct Settings {
    group_id: Str,
    topic: Str,
    /// `None` means no limit.
    count: Option<usize>,
    is_verbose: bool,
    /// True if records are acknowledged before the next ones are fetched.
    commits: bool,
    /// Empty if every record is accepted implicitly.
    pattern: Vec<(&'static str, AcknowledgeType)>,
    reset: String,
    properties: Properties,
}

fn settings(files: &env::Files, given: &Given) -> Result<Settings, Error> {
    let properties = Properties::of(files, given.one("command-config")?, &[]);
    let mut properties = properties.map_err(|error| match error {
        Error::File { path, .. } => OPTIONS.refused(&path),
        other => other,
    })?;
    let group_id = given.one("group-id")?.unwrap_or_default();
    properties.set("group.id", group_id);
    let mode = given.one("acknowledgement-mode")?.unwrap_or("auto").to_ascii_uppercase();
    if !["AUTO", "ASYNC", "SYNC"].contains(&mode.as_str()) {
        return Err(Error::Refused(format!(
            "No enum constant \
             org.apache.kafka.tools.VerifiableShareConsumer.AcknowledgementMode.{mode}"
        )));
    }
    let count = given.parsed::<i32>("max-messages")?.unwrap_or(-1);
    Ok(Settings {
        group_id: Str::copy_from(group_id),
        topic: Str::copy_from(given.one("topic")?.unwrap_or_default()),
        count: usize::try_from(count).ok(),
        is_verbose: given.has("verbose"),
        commits: mode == "SYNC",
        pattern: pattern(given, &mode)?,
        reset: given.one("offset-reset-strategy")?.unwrap_or_default().to_ascii_lowercase(),
        properties,
    })
}

fn pattern(given: &Given, mode: &str) -> Result<Vec<(&'static str, AcknowledgeType)>, Error> {
    let text = given.one("ack-pattern")?.unwrap_or_default();
    let step = |name: &str| match name.trim().to_ascii_uppercase().as_str() {
        "ACCEPT" => Ok(("ACCEPT", AcknowledgeType::Accept)),
        "RELEASE" => Ok(("RELEASE", AcknowledgeType::Release)),
        "REJECT" => Ok(("REJECT", AcknowledgeType::Reject)),
        "RENEW" => Err(Error::Refused(
            "renew is not supported in --ack-pattern; use accept, release or reject".to_owned(),
        )),
        name => Err(Error::Refused(format!(
            "No enum constant org.apache.kafka.clients.consumer.AcknowledgeType.{name}"
        ))),
    };
    let pattern: Vec<_> = text.split_terminator(',').map(step).collect::<Result<_, _>>()?;
    if !pattern.is_empty() && mode == "AUTO" {
        return Err(OPTIONS.refused(
            "--ack-pattern requires --acknowledgement-mode to be 'sync' or 'async', not 'auto'",
        ));
    }
    Ok(pattern)
}

impl Settings {
    fn acknowledgement(&self, offset: i64) -> Option<(&'static str, AcknowledgeType)> {
        let at = usize::try_from(offset).ok()?.checked_rem(self.pattern.len())?;
        self.pattern.get(at).copied()
    }

    /// Returns the field with the number of acknowledgements of each type, if there is a pattern.
    fn type_counts(&self, offsets: &[i64]) -> String {
        let mut counts = BTreeMap::<&str, u64>::new();
        for (name, _) in offsets.iter().filter_map(|offset| self.acknowledgement(*offset)) {
            *counts.entry(name).or_default() += 1;
        }
        if counts.is_empty() {
            return String::new();
        }
        let counts = counts.into_iter().map(|(name, count)| (name, Value::from(count)));
        let counts = hash_order(counts.collect(), |(name, _)| *name);
        format!(",\"ackTypeCounts\":{}", object(&counts))
    }
}

/// Runs the tool.
///
/// # Errors
/// As in Apache Kafka's tool, an error of the consumer ends the run, but is not a failure.
pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let settings = settings(env.files(), given)?;
    let servers = given.one("bootstrap-server")?.unwrap_or_default();
    let client = client_config(servers, "consumer-1", &settings.properties)?;
    let config = consumer_config(&settings.properties)?;
    let asked_to_end = env.termination();
    let cluster = connect(env, client, terminal).await?;
    let consumer = ShareConsumer::new(&cluster, config, settings.pattern.is_empty())?;
    let mut run = Run { env, consumer, settings: &settings, terminal, acknowledged: 0 };
    let ended = tokio::select! {
        biased;
        asked = asked_to_end => Some(asked),
        result = Box::pin(run.read_all(&cluster)) => match result {
            Ok(()) => None,
            Err(error @ Error::Io(_)) => return Err(error),
            Err(error) => {
                let error = match &error {
                    Error::Client(error) => message(error),
                    other => other.to_string(),
                };
                run.terminal.print_error(format!(
                    "ERROR Error during processing, terminating share consumer process: {error}"
                ));
                None
            }
        },
    };
    if ended.is_some() {
        run.tell("shutdown_requested", &[])?;
    }
    let closed = Box::pin(run.consumer.close()).await;
    if let Err(error) = closed {
        tracing::debug!("could not leave the group: {error}");
    }
    run.tell_acknowledged()?;
    run.tell("shutdown_complete", &[])?;
    match ended {
        None => run.tell("shutdown_requested", &[]),
        Some(asked) => Err(Error::Ended(exit_code_after(asked?))),
    }
}

struct Run<'a> {
    env: &'a Env,
    consumer: ShareConsumer,
    settings: &'a Settings,
    terminal: &'a mut Terminal,
    acknowledged: usize,
}

impl Run<'_> {
    fn tell(&mut self, name: &str, fields: &[(&str, Value)]) -> Result<(), Error> {
        event(self.terminal, self.env.clock().wall_ms(), name, fields)
    }

    async fn read_all(&mut self, cluster: &Cluster) -> Result<(), Error> {
        self.tell("startup_complete", &[])?;
        self.terminal.flush()?;
        if !self.settings.reset.is_empty() {
            self.set_reset(cluster).await?;
        }
        self.consumer.subscribe(std::slice::from_ref(&self.settings.topic));
        while self.settings.count.is_none_or(|count| self.acknowledged < count) {
            let records = self.consumer.poll(TIMEOUT).await?;
            self.tell_acknowledged()?;
            if !records.is_empty() {
                for record in &records {
                    if let Some((_, kind)) = self.settings.acknowledgement(record.offset) {
                        self.consumer.acknowledge(record, kind);
                    }
                }
                self.tell_of(&records)?;
                if self.settings.commits {
                    Box::pin(self.consumer.commit()).await?;
                    self.tell_acknowledged()?;
                }
            }
            self.terminal.flush()?;
        }
        Ok(())
    }

    async fn set_reset(&mut self, cluster: &Cluster) -> Result<(), Error> {
        let reset = &self.settings.reset;
        let change = ConfigChange::Set(Str::copy_from(reset));
        let changes = vec![(Str::from("share.auto.offset.reset"), change)];
        let admin = Admin::new(cluster);
        admin.alter_configs(GROUP_RESOURCE, &self.settings.group_id, changes).await?;
        let reset = Value::from(reset.as_str());
        self.tell("offset_reset_strategy_set", &[("offsetResetStrategy", reset)])
    }

    fn tell_of(&mut self, records: &[ConsumedRecord]) -> Result<(), Error> {
        let mut summaries = Vec::new();
        let same = |one: &ConsumedRecord, other: &ConsumedRecord| {
            one.partition == other.partition && one.topic == other.topic
        };
        for of_partition in records.chunk_by(same) {
            let Some(first) = of_partition.first() else { continue };
            let offsets: Vec<i64> = of_partition.iter().map(|record| record.offset).collect();
            summaries.push(summary((&first.topic, first.partition), &offsets));
            for record in of_partition.iter().filter(|_| self.settings.is_verbose) {
                let part = |part: &Option<bytes::Bytes>| {
                    part.as_ref().map(|bytes| String::from_utf8_lossy(bytes).into_owned())
                };
                let fields = [
                    ("key", Value::from(part(&record.key))),
                    ("value", Value::from(part(&record.value))),
                    ("topic", Value::from(&*record.topic)),
                    ("partition", Value::from(record.partition)),
                    ("offset", Value::from(record.offset)),
                ];
                event(self.terminal, self.env.clock().wall_ms(), "record_data", &fields)?;
            }
        }
        self.tell_sums("records_consumed", records.len(), &summaries, "")
    }

    /// Prints an event about partitions. Its fields need a fixed order, which JSON values do not
    /// keep.
    fn tell_sums(
        &mut self,
        name: &str,
        count: usize,
        partitions: &[String],
        more: &str,
    ) -> Result<(), Error> {
        let now = self.env.clock().wall_ms();
        let partitions = partitions.join(",");
        self.terminal.print(format!(
            "{{\"timestamp\":{now},\"name\":\"{name}\",\"count\":{count},\
             \"partitions\":[{partitions}]{more}}}"
        ))?;
        Ok(())
    }

    fn tell_acknowledged(&mut self) -> Result<(), Error> {
        for acknowledged in self.consumer.take_acknowledged() {
            let (topic, partition) = &acknowledged.partition;
            let count = acknowledged.offsets.len();
            let summary = summary((topic, *partition), &acknowledged.offsets);
            let more = match &acknowledged.result {
                Ok(()) => {
                    self.acknowledged += count;
                    format!(",\"success\":true{}", self.settings.type_counts(&acknowledged.offsets))
                }
                Err(error) => {
                    format!(",\"success\":false,\"error\":{}", Value::from(message(error)))
                }
            };
            self.tell_sums("offsets_acknowledged", count, &[summary], &more)?;
        }
        Ok(())
    }
}

fn summary((topic, partition): (&Str, i32), offsets: &[i64]) -> String {
    object(&[
        ("topic", Value::from(&**topic)),
        ("partition", Value::from(partition)),
        ("count", Value::from(offsets.len())),
        ("offsets", Value::from(offsets)),
    ])
}
