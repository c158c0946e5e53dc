//! The table of operations.

use web::api::{About, Parameter, Route};

use super::call::Action;
use super::{connectors, copies, loggers, plugins, reread, verification, warnings};

const FAILS: &[u16] = &[400, 404, 409, 500];

const fn route(
    (method, path): (&'static str, &'static str),
    action: Action,
    summary: &'static str,
    (takes, gives): (Option<&'static str>, &'static str),
) -> Route<Action> {
    let about = About { summary, query: &[], takes, gives, fails: FAILS };
    Route { method, path, action, about }
}

const fn with_query(mut route: Route<Action>, query: &'static [Parameter]) -> Route<Action> {
    route.about.query = query;
    route
}

const EXPAND: &[Parameter] = &[Parameter {
    name: "expand",
    kind: "string",
    about: "status, info, or both: return these instead of only the names; with status, also skipped",
}];
const SKIPPED: &[Parameter] = &[Parameter {
    name: "expand",
    kind: "string",
    about: "skipped: add the number of records that each task has skipped",
}];
const OF_STATUS: &[Parameter] = &[Parameter {
    name: "expand",
    kind: "string",
    about: "skipped: add the number of records that each task has skipped; runtime: add where the \
            connector runs, why, its owner, warnings of settings without effect, and whether each \
            task of a source is exactly-once",
}];
const RESTART: &[Parameter] = &[
    Parameter { name: "includeTasks", kind: "boolean", about: "also restart the tasks" },
    Parameter { name: "onlyFailed", kind: "boolean", about: "restart only failed instances" },
];
const COPY_STATUS: &[Parameter] = &[Parameter {
    name: "checkSource",
    kind: "boolean",
    about: "also compare the copy's tables with those of the source database",
}];
const COPY_DELETION: &[Parameter] = &[
    Parameter { name: "dryRun", kind: "boolean", about: "only list what would be deleted" },
    Parameter { name: "keepSlot", kind: "boolean", about: "keep the slot and the publication" },
];
const SLOT_DELETION: &[Parameter] =
    &[Parameter { name: "keepSlot", kind: "boolean", about: "only stop reporting the slots" }];
const SCOPE: &[Parameter] = &[Parameter {
    name: "scope",
    kind: "string",
    about: "worker, or cluster for all workers of the group",
}];
const OF_PLUGINS: &[Parameter] = &[
    Parameter {
        name: "connectorsOnly",
        kind: "boolean",
        about: "false also lists converters, transforms and predicates",
    },
    Parameter {
        name: "expand",
        kind: "string",
        about: "about: add each connector's description and an example config",
    },
    Parameter { name: "java", kind: "boolean", about: "false leaves out the jars in plugin.path" },
    Parameter {
        name: "wait",
        kind: "integer",
        about: "the seconds to wait for the scan of plugin.path, from 1 to 90",
    },
];

macro_rules! action {
    ($module:ident :: $name:ident) => {
        |call| Box::pin($module::$name(call))
    };
}

/// All operations.
pub(super) const ROUTES: &[Route<Action>] = &[
    route(
        ("GET", "/"),
        action!(plugins::server),
        "Get the worker's version and Kafka cluster ID",
        (None, "ServerInfo"),
    ),
    route(
        ("GET", "/health"),
        action!(plugins::health),
        "Check the worker's health",
        (None, "WorkerStatus"),
    ),
    route(
        ("GET", "/metrics"),
        action!(plugins::metrics),
        "Get Prometheus metrics",
        (None, "Metrics"),
    ),
    with_query(
        route(
            ("GET", "/connectors"),
            action!(connectors::list),
            "List connectors",
            (None, "ConnectorList"),
        ),
        EXPAND,
    ),
    route(
        ("POST", "/connectors"),
        action!(connectors::create),
        "Create a connector",
        (Some("CreateConnectorRequest"), "ConnectorInfo"),
    ),
    route(
        ("GET", "/connectors/{connector}"),
        action!(connectors::show),
        "Get a connector",
        (None, "ConnectorInfo"),
    ),
    route(
        ("DELETE", "/connectors/{connector}"),
        action!(connectors::delete),
        "Delete a connector; its offsets and its replication slot are kept",
        (None, ""),
    ),
    route(
        ("GET", "/connectors/{connector}/slots"),
        action!(connectors::slots),
        "List the replication slots of a connector, which may have been deleted (Ottla extension)",
        (None, "ConnectorSlots"),
    ),
    with_query(
        route(
            ("DELETE", "/connectors/{connector}/slots"),
            action!(connectors::drop_slots),
            "Drop the replication slots that a deleted connector has created (Ottla extension)",
            (None, "ConnectorSlots"),
        ),
        SLOT_DELETION,
    ),
    route(
        ("GET", "/connectors/{connector}/config"),
        action!(connectors::config),
        "Get a connector's config",
        (None, "Config"),
    ),
    route(
        ("PUT", "/connectors/{connector}/config"),
        action!(connectors::put_config),
        "Create a connector, or replace its config",
        (Some("Config"), "ConnectorInfo"),
    ),
    route(
        ("PATCH", "/connectors/{connector}/config"),
        action!(connectors::patch_config),
        "Patch a connector's config; null removes a key",
        (Some("Config"), "ConnectorInfo"),
    ),
    with_query(
        route(
            ("GET", "/connectors/{connector}/status"),
            action!(connectors::status),
            "Get the status of a connector and its tasks",
            (None, "ConnectorStateInfo"),
        ),
        OF_STATUS,
    ),
    route(
        ("PUT", "/connectors/{connector}/pause"),
        action!(connectors::pause),
        "Pause a connector",
        (None, ""),
    ),
    route(
        ("PUT", "/connectors/{connector}/resume"),
        action!(connectors::resume),
        "Resume a connector",
        (None, ""),
    ),
    route(
        ("PUT", "/connectors/{connector}/stop"),
        action!(connectors::stop),
        "Stop a connector, so that its offsets can be altered",
        (None, ""),
    ),
    with_query(
        route(
            ("POST", "/connectors/{connector}/restart"),
            action!(connectors::restart),
            "Restart a connector",
            (None, ""),
        ),
        RESTART,
    ),
    route(
        ("GET", "/connectors/{connector}/tasks"),
        action!(connectors::tasks),
        "List a connector's tasks and their configs",
        (None, "TaskInfoList"),
    ),
    route(
        ("POST", "/connectors/{connector}/tasks"),
        action!(connectors::put_tasks),
        "Internal: store a connector's task configs",
        (Some("TaskConfigList"), ""),
    ),
    route(
        ("PUT", "/connectors/{connector}/fence"),
        action!(connectors::fence),
        "Internal: fence zombie source tasks",
        (None, ""),
    ),
    with_query(
        route(
            ("GET", "/connectors/{connector}/tasks/{task}/status"),
            action!(connectors::task_status),
            "Get a task's status",
            (None, "TaskState"),
        ),
        SKIPPED,
    ),
    route(
        ("POST", "/connectors/{connector}/tasks/{task}/restart"),
        action!(connectors::restart_task),
        "Restart a task",
        (None, ""),
    ),
    route(
        ("POST", "/connectors/{connector}/tasks/{task}/reread"),
        action!(reread::queue),
        "Have a CDC source write a table or some of its keys again (Ottla extension)",
        (Some("RereadRequest"), ""),
    ),
    route(
        ("GET", "/connectors/{connector}/tasks/{task}/warnings"),
        action!(warnings::show),
        "List a task's warnings about lost or distorted data (Ottla extension)",
        (None, "TaskWarnings"),
    ),
    route(
        ("POST", "/connectors/{connector}/tasks/{task}/dismiss-warnings"),
        action!(warnings::dismiss),
        "Dismiss a task's warnings about past events (Ottla extension)",
        (None, ""),
    ),
    route(
        ("POST", "/connectors/{connector}/tasks/{task}/verification"),
        action!(verification::start),
        "Start comparing a CDC source's tables with their copy (Ottla extension)",
        (Some("VerificationRequest"), "Verification"),
    ),
    route(
        ("GET", "/connectors/{connector}/tasks/{task}/verification"),
        action!(verification::show),
        "Get the running and the last verification (Ottla extension)",
        (None, "VerificationStatus"),
    ),
    route(
        ("GET", "/connectors/{connector}/tasks/{task}/examples/{topic}"),
        action!(copies::example),
        "Get a made-up change event of a database copy's topic (Ottla extension)",
        (None, "CopyExample"),
    ),
    route(
        ("GET", "/connectors/{connector}/topics"),
        action!(connectors::topics),
        "List a connector's active topics",
        (None, "ActiveTopics"),
    ),
    route(
        ("PUT", "/connectors/{connector}/topics/reset"),
        action!(connectors::reset_topics),
        "Reset a connector's active topics",
        (None, ""),
    ),
    route(
        ("GET", "/connectors/{connector}/offsets"),
        action!(connectors::offsets),
        "Get a connector's offsets",
        (None, "ConnectorOffsets"),
    ),
    route(
        ("PATCH", "/connectors/{connector}/offsets"),
        action!(connectors::alter_offsets),
        "Alter a stopped connector's offsets",
        (Some("ConnectorOffsets"), "Message"),
    ),
    route(
        ("DELETE", "/connectors/{connector}/offsets"),
        action!(connectors::reset_offsets),
        "Reset a stopped connector's offsets, or remove those of a deleted source",
        (None, "Message"),
    ),
    route(
        ("PUT", "/connectors/{connector}/sql-sink"),
        action!(copies::put_sink),
        "Create the table and the connector of a CREATE SINK statement (Ottla extension)",
        (Some("SinkRequest"), "Message"),
    ),
    route(
        ("GET", "/copies"),
        action!(copies::list),
        "List database copies (Ottla extension)",
        (None, "CopyStatusList"),
    ),
    route(
        ("PUT", "/copies/{copy}"),
        action!(copies::put),
        "Create a database copy, or add tables to it (Ottla extension)",
        (Some("CopyRequest"), "CopyChange"),
    ),
    route(
        ("PATCH", "/copies/{copy}"),
        action!(copies::alter),
        "Change which tables and columns a database copy has (Ottla extension)",
        (Some("CopyAlteration"), "CopyChange"),
    ),
    with_query(
        route(
            ("GET", "/copies/{copy}"),
            action!(copies::status),
            "Get a database copy's status (Ottla extension)",
            (None, "CopyStatus"),
        ),
        COPY_STATUS,
    ),
    with_query(
        route(
            ("DELETE", "/copies/{copy}"),
            action!(copies::delete),
            "Delete a database copy's connectors, topics and slot (Ottla extension)",
            (None, "CopyParts"),
        ),
        COPY_DELETION,
    ),
    route(
        ("GET", "/admin/loggers"),
        action!(loggers::list),
        "List loggers that have an explicit level",
        (None, "LoggerLevels"),
    ),
    route(
        ("GET", "/admin/loggers/{logger}"),
        action!(loggers::show),
        "Get a logger's level",
        (None, "LoggerLevel"),
    ),
    with_query(
        route(
            ("PUT", "/admin/loggers/{logger}"),
            action!(loggers::set),
            "Set the level of a logger and its descendants",
            (Some("LoggerLevel"), "LoggerNames"),
        ),
        SCOPE,
    ),
    with_query(
        route(
            ("GET", "/connector-plugins"),
            action!(plugins::list),
            "List connector plugins",
            (None, "PluginInfoList"),
        ),
        OF_PLUGINS,
    ),
    route(
        ("GET", "/connector-plugins/{plugin}/config"),
        action!(plugins::config),
        "Get a plugin's config definitions",
        (None, "ConfigKeyInfoList"),
    ),
    route(
        ("PUT", "/connector-plugins/{plugin}/config/validate"),
        action!(plugins::validate),
        "Validate a connector config",
        (Some("Config"), "ConfigInfos"),
    ),
    route(
        ("PUT", "/connector-plugins/{plugin}/config/test"),
        action!(plugins::test),
        "Test a connector config step by step (Ottla extension)",
        (Some("Config"), "ConnectorTest"),
    ),
    route(
        ("GET", "/services"),
        action!(plugins::services),
        "List declared services and the settings that they fill (Ottla extension)",
        (None, "ServiceList"),
    ),
];
