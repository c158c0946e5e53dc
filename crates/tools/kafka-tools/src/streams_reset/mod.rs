//! `kafka-streams-application-reset`: lets a Streams application start from scratch, by resetting
//! its input offsets and deleting its internal topics.

mod offsets;

use client_core::{Admin, Error as ClientError, remove_member, remove_streams_member};
use env::Env;
use wire::{ErrorCode, Str};

use crate::connect::{client_config, connect};
use crate::error::Error;
use crate::exception::shown;
use crate::group_tool::{Context, Kind};
use crate::java::hash_order;
use crate::options::{Given, Options, Refusal, flag, value};
use crate::properties::Properties;
use crate::streams_groups::internal_topics::is_internal;
use crate::terminal::Terminal;

pub(crate) const OPTIONS: Options = Options {
    about: "This tool resets a Streams application, so that it reprocesses its input from scratch: it \
            resets the offsets of input topics and deletes internal topics. Output topics stay, and \
            local state must be deleted separately. Stop all instances, and try --dry-run first.",
    example: "kafka-streams-application-reset --bootstrap-server localhost:9092 --application-id \
              word-count --input-topics orders --dry-run",
    specs: &[
        value("application-id", "String: id", "REQUIRED: The application.id."),
        value(
            "bootstrap-server",
            "String: server to connect to",
            "The brokers to connect to. (default: localhost:9092)",
        ),
        value("by-duration", "String", "Reset to this long before now, as in PnDTnHnMnS."),
        value("command-config", "String: file name", "A client properties file."),
        value("config-file", "String: file name", "(DEPRECATED) Use --command-config."),
        flag("dry-run", "Show what would be done, and change nothing."),
        flag("force", "Remove the members that are still in the group."),
        value("from-file", "String", "Reset to the offsets in a CSV file: topic,partition,offset."),
        value(
            "input-topics",
            "String: list",
            "The input topics, separated by commas. By default they are reset to their earliest offsets.",
        ),
        value(
            "intermediate-topics",
            "String: list",
            "(DEPRECATED) Topics that are both output and input. They are reset to their ends.",
        ),
        value("internal-topics", "String: list", "Delete only these of the internal topics."),
        value("shift-by", "Long: number-of-offsets", "Move the offsets forward or backward."),
        value("to-datetime", "String", "Reset to a time, as in YYYY-MM-DDThh:mm:ss.sss."),
        flag("to-earliest", "Reset to the earliest offsets."),
        flag("to-latest", "Reset to the latest offsets."),
        value("to-offset", "Long", "Reset to this offset."),
    ],
    required: &["application-id"],
    refusal: Refusal::WithHelp,
};

/// The options that choose the new offsets of input topics.
const TARGETS: [&str; 7] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "from-file",
    "shift-by",
];

/// One run of the tool.
struct Reset<'a> {
    context: Context<'a>,
    application: Str,
    /// All topics of the cluster, in Java's order.
    topics: Vec<Str>,
    /// True if a partition without a committed offset is read from its start.
    starts_at_earliest: bool,
}

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    for target in TARGETS {
        let others: Vec<&str> = TARGETS.into_iter().filter(|other| *other != target).collect();
        given.forbid_with(target, &others)?;
    }
    given.forbid_with("config-file", &["command-config"])?;
    if given.has("config-file") {
        terminal.print(
            "Option --config-file has been deprecated and will be removed in a future version. Use \
             --command-config instead.",
        )?;
    }
    let file = given.one("config-file")?.or(given.one("command-config")?);
    let properties = Properties::of(env.files(), file, &[])?;
    let servers = given.one("bootstrap-server")?.unwrap_or("localhost:9092");
    let config = client_config(servers, "adminclient-1", &properties)?;
    let admin = Admin::new(&connect(env, config, terminal).await?);
    let topics = admin.list_topics().await?.into_iter().filter(|topic| !topic.is_internal);
    let mut reset = Reset {
        application: Str::copy_from(given.one("application-id")?.unwrap_or_default()),
        topics: hash_order(topics.filter_map(|topic| topic.name).collect(), |name| name),
        starts_at_earliest: properties.get("auto.offset.reset") == Some("earliest"),
        context: Context { env, kind: Kind::Streams, admin, given, terminal },
    };
    reset.remove_members().await?;
    if given.has("dry-run") {
        reset.print(
            "----Dry run displays the actions which will be performed when running Streams Reset \
             Tool----",
        )?;
    }
    let has_all_topics = reset.reset_offsets().await?;
    reset.delete_internal_topics().await?;
    if has_all_topics { Ok(()) } else { Err(Error::AlreadyReported) }
}

impl Reset<'_> {
    fn print(&mut self, line: impl AsRef<str>) -> Result<(), Error> {
        Ok(self.context.terminal.print(line)?)
    }

    /// Returns the topics of an option.
    fn listed(&self, option: &str) -> Vec<Str> {
        let names = self.context.given.all(option).iter().flat_map(|list| list.split(','));
        names.filter(|name| !name.is_empty()).map(Str::copy_from).collect()
    }

    /// Makes sure that the group has no members, whichever protocol it uses.
    async fn remove_members(&mut self) -> Result<(), Error> {
        let (admin, group) = (self.context.admin.clone(), self.application.clone());
        let streams = or_absent(admin.describe_streams_group(&group).await)?;
        let members: Vec<Str> = match &streams {
            Some(found) => found.members.iter().map(|it| it.member_id.clone()).collect(),
            None => {
                let classic = or_absent(admin.describe_classic_group(&group).await)?;
                classic.into_iter().flat_map(|it| it.members).map(|it| it.member_id).collect()
            }
        };
        if members.is_empty() {
            return Ok(());
        }
        if !self.context.given.has("force") {
            return Err(Error::Refused(format!(
                "ERROR: java.lang.IllegalStateException: Consumer group '{group}' is still active and \
                 has following members: {}. Make sure to stop all running application instances \
                 before running the reset tool. You can use option '--force' to remove active \
                 members from the group.",
                bracketed(&members)
            )));
        }
        self.print(format!("Force deleting all active members in the group: {group}"))?;
        for member in members.into_iter().filter(|_| !self.context.given.has("dry-run")) {
            match streams {
                Some(_) => remove_streams_member(admin.cluster(), &group, member).await?,
                None => remove_member(admin.cluster(), &group, member, "application reset").await?,
            }
        }
        Ok(())
    }

    async fn delete_internal_topics(&mut self) -> Result<(), Error> {
        let kept = [self.listed("input-topics"), self.listed("intermediate-topics")].concat();
        let mut topics = self.topics.clone();
        topics.retain(|topic| is_internal(topic, &self.application) && !kept.contains(topic));
        let specified = self.listed("internal-topics");
        if !specified.iter().all(|topic| topics.contains(topic)) {
            let text = "ERROR: java.lang.IllegalArgumentException: Invalid topic specified in the \
                        --internal-topics option. Ensure that the topics specified are all internal \
                        topics. Do a dry run without the --internal-topics option to see the list of \
                        all internal topics that can be deleted.";
            return Err(Error::Refused(text.to_owned()));
        }
        let (how, topics) =
            if specified.is_empty() { ("inferred", topics) } else { ("specified", specified) };
        self.print(format!("Deleting {how} internal topics {}", bracketed(&topics)))?;
        if !self.context.given.has("dry-run") && !topics.is_empty() {
            let mut result = Ok(());
            for (topic, deleted) in self.context.admin.delete_topics(&topics).await? {
                if let Err(error) = deleted {
                    let line = format!("ERROR: deleting topic {topic}: {}", shown(&error));
                    self.context.terminal.print_error(line);
                    result = Err(Error::AlreadyReported);
                }
            }
            result?;
        }
        self.print("Done.")
    }
}

/// Converts the errors for a group that does not exist with this protocol to `None`.
fn or_absent<T>(described: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match described {
        Err(
            ClientError::Unsupported(_)
            | ClientError::Refused {
                code: ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion,
                ..
            },
        ) => Ok(None),
        other => other.map(Some),
    }
}

/// Formats names like a Java list.
fn bracketed(names: &[Str]) -> String {
    format!("[{}]", names.iter().map(Str::as_str).collect::<Vec<_>>().join(", "))
}
