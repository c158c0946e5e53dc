//! The arguments of `kafka-storage`.

use crate::arguments::{
    Argument, Arguments, Presence, Subcommand, Takes, one_of, optional, required,
};
use crate::options::Refusal;

const CONFIG: Argument = required(&["--config", "-c"], Takes::Text, "The server.properties file.");
const FEATURE: &[&str] = &["--feature", "-f"];
const RELEASE: &[&str] = &["--release-version", "-r"];

pub(crate) const OPTIONS: Arguments = Arguments {
    name: "kafka-storage",
    about: "The Kafka storage tool.",
    arguments: &[],
    commands: &[
        Subcommand {
            name: "info",
            about: "Show information about the log directories.",
            arguments: &[CONFIG],
        },
        Subcommand {
            name: "format",
            about: "Format the log directories. Optional: Ottla formats them at first startup.",
            arguments: &[
                CONFIG,
                required(&["--cluster-id", "-t"], Takes::Text, "The cluster ID."),
                optional(
                    &["--add-scram", "-S"],
                    Takes::Text,
                    "An initial SCRAM credential: SCRAM-SHA-256=[name=alice,password=secret].",
                ),
                optional(
                    &["--ignore-formatted", "-g"],
                    Takes::Nothing,
                    "Skip directories that are already formatted.",
                ),
                optional(
                    RELEASE,
                    Takes::Text,
                    "The release version that sets the initial feature levels.",
                ),
                optional(
                    FEATURE,
                    Takes::Text,
                    "A feature and its level: feature=level. Repeatable.",
                ),
                one_of(
                    Presence::OneOf(1),
                    &["--standalone", "-s"],
                    Takes::Nothing,
                    "Initialize a dynamic quorum with this controller as its only voter.",
                ),
                one_of(
                    Presence::OneOf(1),
                    &["--no-initial-controllers", "-N"],
                    Takes::Nothing,
                    "Format a controller that will join an existing dynamic quorum.",
                ),
                one_of(
                    Presence::OneOf(1),
                    &["--initial-controllers", "-I"],
                    Takes::Text,
                    "The initial voters, as a comma-separated list of id@host:port:directory.id.",
                ),
            ],
        },
        Subcommand {
            name: "version-mapping",
            about: "Show the feature levels of a release.",
            arguments: &[optional(
                RELEASE,
                Takes::Text,
                "The release version; the latest by default.",
            )],
        },
        Subcommand {
            name: "feature-dependencies",
            about: "Show the dependencies of feature levels.",
            arguments: &[required(
                FEATURE,
                Takes::Text,
                "A feature and its level: feature=level. Repeatable.",
            )],
        },
        Subcommand { name: "random-uuid", about: "Print a random UUID.", arguments: &[] },
    ],
    empty_asks_for_help: false,
    example: "kafka-storage random-uuid",
    help_fails: false,
    refusal: Refusal::WithHelp,
};
