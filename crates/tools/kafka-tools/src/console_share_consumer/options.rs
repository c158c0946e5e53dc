//! The options of `kafka-console-share-consumer`, and the resulting settings.

use std::time::Duration;

use client_core::AcknowledgeType;
use wire::Str;

use crate::console_consumer::check_renamed;
use crate::error::Error;
use crate::options::{Given, Options, Refusal, Refused, flag, value};
use crate::properties::Properties;
use crate::specs;
use crate::terminal::Terminal;

pub(crate) const OPTIONS: Options = Options {
    about: "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.",
    example: "kafka-console-share-consumer --bootstrap-server localhost:9092 --topic jobs --group workers",
    specs: &[
        specs::BOOTSTRAP_SERVER_LIST,
        value("topic", "String: topic", "REQUIRED: The topic to consume from."),
        value(
            "group",
            "String: share group id",
            "The share group ID. (default: console-share-consumer)",
        ),
        value("max-messages", "Integer: num_messages", "Exit after this many records."),
        value("timeout-ms", "Integer: timeout_ms", "Exit if no record arrives within this time."),
        flag("release", "Release records after printing them, so that they are redelivered."),
        flag("reject", "Reject records after printing them, so that they are not redelivered."),
        flag(
            "reject-message-on-error",
            "Reject records that cannot be formatted instead of exiting.",
        ),
        specs::FORMATTER,
        specs::FORMATTER_PROPERTY,
        value("formatter-config", "String: config file", "A formatter properties file."),
        value("property", "String: prop", "(DEPRECATED) Use --formatter-property."),
        specs::KEY_DESERIALIZER,
        specs::VALUE_DESERIALIZER,
        flag("enable-systest-events", "Print lifecycle events, for system tests."),
        specs::CONSUMER_PROPERTY,
        value("command-config", "String: config file", "A consumer properties file."),
        value("consumer-property", "String: consumer_prop", "(DEPRECATED) Use --command-property."),
        value("consumer-config", "String: config file", "(DEPRECATED) Use --command-config."),
    ],
    required: &[],
    refusal: Refusal::WithHelp,
};

/// The settings from the command line.
pub(super) struct Settings {
    pub(super) servers: String,
    pub(super) topic: Str,
    pub(super) messages_max: Option<u64>,
    pub(super) timeout: Option<Duration>,
    /// The acknowledgement for records that were shown.
    pub(super) outcome: AcknowledgeType,
    pub(super) rejects_errors: bool,
    pub(super) tells_events: bool,
    pub(super) formatter_class: Option<String>,
    /// The formatter's properties.
    pub(super) formatter: Properties,
    /// The consumer's properties.
    pub(super) properties: Properties,
}

/// Reads the command line and the files that it names.
///
/// # Errors
/// An option is missing or invalid, options exclude each other, or a file cannot be read.
pub(super) fn settings(
    files: &env::Files,
    given: &Given,
    terminal: &mut Terminal,
) -> Result<Settings, Error> {
    let refuse = |text: String| Err(Error::Usage(Refused(text)));
    if !given.has("topic") {
        return refuse("--topic is a required argument".to_owned());
    }
    given.require(&["bootstrap-server"])?;
    if given.has("reject") && given.has("release") {
        return refuse("At most one of --reject and --release may be specified.".to_owned());
    }
    let renamed = [
        ["consumer-property", "command-property"],
        ["consumer-config", "command-config"],
        ["property", "formatter-property"],
    ];
    check_renamed(given, &renamed, terminal)?;
    let either = |old, new| if given.has(old) { old } else { new };
    let path = given.one(either("consumer-config", "command-config"))?;
    let pairs = given.all(either("consumer-property", "command-property"));
    let mut properties = Properties::of(files, path, pairs)?;
    match (given.one("group")?, properties.get("group.id")) {
        (Some(option), Some(property)) if option != property => {
            return refuse(format!(
                "The group ids provided in different places (directly using '--group', via \
                 '--consumer-property', or via '--consumer-config') do not match. Detected group \
                 ids: '{option}', '{property}'"
            ));
        }
        (Some(option), _) => properties.set("group.id", option),
        (None, _) => properties.set_default("group.id", "console-share-consumer"),
    }
    let pairs = given.all(either("property", "formatter-property"));
    let formatter = formatter(files, given, pairs)?;
    // A negative number means no limit.
    let messages_max = given.parsed::<i32>("max-messages")?;
    let timeout = given.parsed::<i32>("timeout-ms")?;
    Ok(Settings {
        servers: given.one("bootstrap-server")?.unwrap_or_default().to_owned(),
        topic: Str::copy_from(given.one("topic")?.unwrap_or_default()),
        messages_max: messages_max.and_then(|count| u64::try_from(count).ok()),
        timeout: timeout.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis),
        outcome: match (given.has("reject"), given.has("release")) {
            (true, _) => AcknowledgeType::Reject,
            (_, true) => AcknowledgeType::Release,
            _ => AcknowledgeType::Accept,
        },
        rejects_errors: given.has("reject-message-on-error"),
        tells_events: given.has("enable-systest-events"),
        formatter_class: given.one("formatter")?.map(str::to_owned),
        formatter,
        properties,
    })
}

/// Reads the formatter's properties.
fn formatter(files: &env::Files, given: &Given, pairs: &[String]) -> Result<Properties, Error> {
    let mut formatter = Properties::of(files, given.one("formatter-config")?, &[])?;
    for (option, property) in
        [("key-deserializer", "key.deserializer"), ("value-deserializer", "value.deserializer")]
    {
        if let Some(class) = given.one(option)? {
            formatter.set(property, class);
        }
    }
    pairs.iter().for_each(|pair| formatter.add(pair));
    Ok(formatter)
}
