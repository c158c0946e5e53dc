//! `kafka-verifiable-producer`: sends numbers and reports the result of each as JSON.

use bytes::Bytes;
use client_core::{Delivery, Producer, ProducerRecord};
use env::{Env, Instant};
use serde_json::Value;
use tokio::sync::mpsc;
use wire::Str;

use crate::arguments::{Arguments, Presence, Takes, one_of, optional, required};
use crate::clients::producer_config;
use crate::connect::{client_config, connect};
use crate::error::{Error, exit_code_after};
use crate::events::event;
use crate::exception::{class, message};
use crate::options::{Given, Refusal};
use crate::properties::Properties;
use crate::terminal::Terminal;
use crate::throughput::Throughput;

pub(crate) const OPTIONS: Arguments = Arguments {
    name: "verifiable-producer",
    about: "Produces increasing integers to a topic and prints a JSON event to stdout for each \
         acknowledged or failed send.",
    arguments: &[
        required(&["--topic"], Takes::Text, "The topic."),
        one_of(
            Presence::RequiredOneOf(0),
            &["--bootstrap-server"],
            Takes::Text,
            "The brokers to connect to.",
        )
        .called("HOST1:PORT1[,HOST2:PORT2[...]]"),
        optional(
            &["--max-messages"],
            Takes::Integer,
            "The number of records to produce; -1 (the default) for no limit.",
        )
        .called("MAX-MESSAGES"),
        optional(
            &["--throughput"],
            Takes::Integer,
            "The approximate maximum records per second (default: -1, no limit).",
        ),
        optional(
            &["--acks"],
            Takes::OneOfIntegers(&[0, 1, -1]),
            "The producer's acks (default: -1).",
        ),
        optional(&["--producer.config"], Takes::Text, "(DEPRECATED) Use --command-config.")
            .called("CONFIG-FILE"),
        optional(
            &["--message-create-time"],
            Takes::Long,
            "The timestamp of the first record, in milliseconds since the Unix epoch.",
        )
        .called("CREATE-TIME"),
        optional(
            &["--value-prefix"],
            Takes::Integer,
            "An integer to prefix each value with, followed by a dot.",
        )
        .called("VALUE-PREFIX"),
        optional(
            &["--repeating-keys"],
            Takes::Integer,
            "Use integer keys that cycle from 0 up to this number.",
        )
        .called("REPEATING-KEYS"),
        optional(&["--command-config"], Takes::Text, "A producer properties file.")
            .called("CONFIG-FILE"),
    ],
    commands: &[],
    empty_asks_for_help: true,
    example: "kafka-verifiable-producer --bootstrap-server localhost:9092 --topic orders --max-messages 10",
    help_fails: true,
    refusal: Refusal::WithHelp,
};

/// The maximum number of records whose result is not reported yet.
const PENDING_MAX: usize = 1 << 16;

struct Settings {
    topic: Str,
    /// `None` means no limit.
    count: Option<u64>,
    throughput: i32,
    create_time: Option<i64>,
    prefix: Option<i32>,
    keys: Option<i32>,
    properties: Properties,
}

fn settings(files: &env::Files, given: &Given, terminal: &mut Terminal) -> Result<Settings, Error> {
    let number = |name| given.parsed::<i32>(name);
    let mut properties = Properties::default();
    properties.set("acks", number("acks")?.unwrap_or(-1));
    properties.set("retries", 0);
    let file = config_file(files, given, ("producer.config", &OPTIONS), terminal)?;
    file.pairs().for_each(|(name, value)| properties.set(name, value));
    let create_time = given.parsed::<i64>("message-create-time")?;
    Ok(Settings {
        topic: Str::copy_from(given.one("topic")?.unwrap_or_default()),
        count: number("max-messages")?.and_then(|count| u64::try_from(count).ok()),
        throughput: number("throughput")?.unwrap_or(-1),
        create_time: create_time.filter(|time| *time != -1),
        prefix: number("value-prefix")?,
        keys: number("repeating-keys")?,
        properties,
    })
}

/// Reads the properties of `--command-config`, or of the same option under its `old` name.
///
/// # Errors
/// Both are given, or the file cannot be read.
pub(crate) fn config_file(
    files: &env::Files,
    given: &Given,
    (old, tool): (&str, &Arguments),
    terminal: &mut Terminal,
) -> Result<Properties, Error> {
    if given.has(old) && given.has("command-config") {
        let text = format!("Options --{old} and --command-config are mutually exclusive.");
        return Err(tool.refused(&text));
    }
    if given.has(old) {
        terminal.print(format!(
            "Option --{old} has been deprecated and will be removed in a future version. Use \
             --command-config instead."
        ))?;
    }
    let path = given.one(old)?.or(given.one("command-config")?);
    Properties::of(files, path, &[]).map_err(|error| match error {
        Error::File { path, .. } => tool.refused(&path),
        other => other,
    })
}

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let settings = settings(env.files(), given, terminal)?;
    let servers = given.one("bootstrap-server")?.unwrap_or_default();
    let client = client_config(servers, "producer-1", &settings.properties)?;
    let config = producer_config(&settings.properties)?;
    let asked_to_end = env.termination();
    let cluster = connect(env, client, terminal).await?;
    let producer = Producer::new(&cluster, config);
    let began = env.now();
    let mut told = Reporter { env, settings: &settings, terminal, sent: 0, acked: 0 };
    told.tell("startup_complete", [])?;
    let (sent, mut deliveries) = mpsc::channel(PENDING_MAX);
    let sender = Sender { env, settings: &settings, producer: &producer, began };
    let send = async {
        let sending = Box::pin(sender.send_all(sent));
        let ended = tokio::select! {
            biased;
            asked = asked_to_end => Some(asked),
            () = sending => None,
        };
        producer.flush().await;
        ended
    };
    let (ended, result) = tokio::join!(Box::pin(send), Box::pin(told.tell_all(&mut deliveries)));
    result?;
    told.tell("shutdown_complete", [])?;
    let ms = env.now().duration_since(began).as_millis().max(1) as f64;
    let (sent, acked, target) = (told.sent, told.acked, settings.throughput);
    told.tell(
        "tool_data",
        [
            ("sent", Value::from(sent)),
            ("acked", Value::from(acked)),
            ("target_throughput", Value::from(target)),
            ("avg_throughput", Value::from(1000.0 * (acked as f64 / ms))),
        ],
    )?;
    match ended {
        None => Ok(()),
        Some(asked) => Err(Error::Ended(exit_code_after(asked?))),
    }
}

/// A record that was sent, or could not be sent.
struct Sent {
    key: Option<String>,
    value: String,
    delivery: Result<Delivery, client_core::Error>,
}

struct Sender<'a> {
    env: &'a Env,
    settings: &'a Settings,
    producer: &'a Producer,
    began: Instant,
}

impl Sender<'_> {
    async fn send_all(self, sent: mpsc::Sender<Sent>) {
        let Self { env, settings, producer, began } = self;
        let mut throughput = Throughput::new(f64::from(settings.throughput), began);
        let mut create_time = settings.create_time;
        let mut key = 0;
        for number in 0..settings.count.unwrap_or(u64::MAX) {
            let now = env.now();
            let key = settings.keys.map(|keys| {
                let shown = key.to_string();
                key = if key + 1 == keys { 0 } else { key + 1 };
                shown
            });
            let value = match settings.prefix {
                Some(prefix) => format!("{prefix}.{number}"),
                None => number.to_string(),
            };
            let record = ProducerRecord {
                topic: settings.topic.clone(),
                timestamp: create_time,
                key: key.clone().map(Bytes::from),
                value: Some(Bytes::from(value.clone())),
                ..ProducerRecord::default()
            };
            if let Some(time) = &mut create_time {
                *time += now.duration_since(began).as_millis() as i64;
            }
            let delivery = producer.send(record).await;
            if sent.send(Sent { key, value, delivery }).await.is_err() {
                return;
            }
            throughput.keep(env, number, now).await;
        }
    }
}

struct Reporter<'a> {
    env: &'a Env,
    settings: &'a Settings,
    terminal: &'a mut Terminal,
    sent: u64,
    acked: u64,
}

impl Reporter<'_> {
    fn tell<const N: usize>(
        &mut self,
        name: &str,
        fields: [(&str, Value); N],
    ) -> Result<(), Error> {
        event(self.terminal, self.env.clock().wall_ms(), name, &fields)
    }

    async fn tell_all(&mut self, deliveries: &mut mpsc::Receiver<Sent>) -> Result<(), Error> {
        loop {
            let next = match deliveries.try_recv() {
                Ok(next) => Some(next),
                // Before a pause, the lines so far are written, because another program may be
                // waiting for them.
                Err(_) => {
                    self.terminal.flush()?;
                    deliveries.recv().await
                }
            };
            let Some(Sent { key, value, delivery }) = next else { return Ok(()) };
            self.sent += 1;
            let (key, value) = (("key", Value::from(key)), ("value", Value::from(value)));
            let result = match delivery {
                Ok(delivery) => delivery.settled().await.map_err(|e| (class(&e), message(&e))),
                Err(error) => Err((class(&error), message(&error))),
            };
            match result {
                Ok(delivered) => {
                    self.acked += 1;
                    let rest = [
                        ("offset", Value::from(delivered.offset.unwrap_or(-1))),
                        ("topic", Value::from(&*delivered.topic)),
                        ("partition", Value::from(delivered.partition)),
                    ];
                    let [offset, topic, partition] = rest;
                    let fields = [key, value, offset, topic, partition];
                    self.tell("producer_send_success", fields)?;
                }
                Err((class, message)) => {
                    let topic = ("topic", Value::from(&*self.settings.topic));
                    let exception = ("exception", Value::from(format!("class {class}")));
                    let message = ("message", Value::from(message));
                    self.tell("producer_send_error", [topic, key, value, exception, message])?;
                }
            }
        }
    }
}
