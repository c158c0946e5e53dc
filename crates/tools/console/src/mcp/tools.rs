//! What assistants can do: each tool is a request to the console's own API.

use serde_json::{Map, Value, json};

/// Where an argument goes in the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Location {
    Path,
    Query,
    Body,
    /// The argument, an object, is the body.
    WholeBody,
    /// The answer is shortened by it: only entries with this text, and only so many.
    Answer,
    /// In the query. With one of these the route pages its list, and gets the `Answer` arguments too.
    Page,
}

#[derive(Debug)]
pub(super) struct Argument {
    pub(super) name: &'static str,
    /// A type of JSON Schema.
    pub(super) kind: &'static str,
    pub(super) about: &'static str,
    pub(super) place: Location,
    pub(super) is_needed: bool,
}

#[derive(Debug)]
pub(crate) struct Tool {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(super) method: &'static str,
    /// With the names of arguments in braces.
    pub(super) path: &'static str,
    pub(super) arguments: &'static [Argument],
    /// The list in the answer that can be long.
    pub(super) list: Option<&'static str>,
    /// What it does to the cluster.
    pub(crate) effect: Effect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Reads,
    Changes,
    /// Something is gone afterwards.
    Destroys,
}

const fn needed(name: &'static str, place: Location, about: &'static str) -> Argument {
    Argument { name, kind: "string", about, place, is_needed: true }
}

const fn free(
    name: &'static str,
    kind: &'static str,
    place: Location,
    about: &'static str,
) -> Argument {
    Argument { name, kind, about, place, is_needed: false }
}

const fn reads(
    name: &'static str,
    about: &'static str,
    path: &'static str,
    arguments: &'static [Argument],
    list: Option<&'static str>,
) -> Tool {
    Tool { name, about, method: "GET", path, arguments, list, effect: Effect::Reads }
}

const SEARCH: Argument = free(
    "search",
    "string",
    Location::Answer,
    "Only entries that contain this text (case-insensitive)",
);
const LIMIT: Argument =
    free("limit", "integer", Location::Answer, "Maximum number of entries; default 50");
const OFFSET: Argument = free(
    "offset",
    "integer",
    Location::Page,
    "Reads a long list in pages: the entries to skip, beginning with 0. The result's `pages` has \
     the number of entries",
);
const SORT: Argument = free(
    "sort",
    "string",
    Location::Page,
    "The field that orders the pages, such as -lag for the highest lag first",
);
pub(super) const FOLD: Argument = free(
    "fold",
    "boolean",
    Location::Query,
    "Shows many problems of one type as one entry with a count; by default only if the result \
     would be too large",
);
const TOPIC: Argument = needed("topic", Location::Path, "The topic name");
const GROUP: Argument = needed("group", Location::Path, "The consumer group ID");
const CONNECTOR: Argument = needed("connector", Location::Path, "The connector name");

const READS: &[Tool] = &[
    reads(
        "overview",
        "Get the health of the Kafka cluster: a summary, each problem with a suggested fix, and \
         totals. Start here.",
        "/api/overview",
        &[FOLD],
        None,
    ),
    reads(
        "list_problems",
        "List the cluster's problems one by one, in pages, such as those that overview only counts",
        "/api/problems",
        &[
            free("type", "string", Location::Query, "Only this type, such as GroupLate"),
            free("search", "string", Location::Query, "Only problems with all these words"),
            free("limit", "integer", Location::Query, "Maximum number of problems; default 100"),
            free("offset", "integer", Location::Query, "The problems to skip"),
        ],
        None,
    ),
    reads(
        "list_topics",
        "List topics with partition count, record count, size, produce rate, and their consumer \
         groups with lag",
        "/api/topics",
        &[SEARCH, LIMIT, OFFSET, SORT],
        Some("topics"),
    ),
    reads(
        "describe_topic",
        "Describe a topic: its partitions (leader, replicas, offsets) and its consumer groups",
        "/api/topics/{topic}",
        &[TOPIC, LIMIT, OFFSET],
        Some("partitions"),
    ),
    reads(
        "topic_settings",
        "Get a topic's configs and the source of each value",
        "/api/topics/{topic}/settings",
        &[TOPIC, SEARCH, LIMIT],
        Some("settings"),
    ),
    reads(
        "read_records",
        "Consume or search records of a topic, newest first. Values with a schema are decoded to \
         JSON",
        "/api/topics/{topic}/records",
        &[
            TOPIC,
            free(
                "from",
                "string",
                Location::Query,
                "latest (the default), earliest, offset or time",
            ),
            free(
                "at",
                "integer",
                Location::Query,
                "The offset, or the timestamp in epoch milliseconds",
            ),
            free("partition", "integer", Location::Query, "Only this partition"),
            free(
                "search",
                "string",
                Location::Query,
                "Only records that contain this text (case-insensitive)",
            ),
            free(
                "filter",
                "string",
                Location::Query,
                "Conditions on key, value or headers, joined by and/or, such as: value.total > 100 \
                 and headers.source = \"web\". Operators: = != > >= < <= is !is contains !contains \
                 exists !exists. Use key is \"K\" for a key's history, or headers.NAME is \"V\" for \
                 a trace: they match exactly, and are fast on large topics",
            ),
            free(
                "until",
                "integer",
                Location::Query,
                "Only records up to this timestamp, in epoch milliseconds",
            ),
            free("limit", "integer", Location::Query, "Maximum number of records; default 50"),
        ],
        None,
    ),
    reads(
        "list_groups",
        "List consumer groups with state, lag in records, and lag growth rate",
        "/api/groups",
        &[SEARCH, LIMIT, OFFSET, SORT],
        Some("groups"),
    ),
    reads(
        "explain_lag",
        "Explain a consumer group's lag: the likely cause, then for each partition its offsets, \
         lag, the age of the next record and the assigned member",
        "/api/groups/{group}",
        &[GROUP, LIMIT, OFFSET, SORT],
        Some("partitions"),
    ),
    reads(
        "flow",
        "Get the data flow: the producers and consumers of each topic, with records per second",
        "/api/flow",
        &[free(
            "search",
            "string",
            Location::Query,
            "Only what is connected to names that contain this text",
        )],
        None,
    ),
    reads(
        "last_day",
        "Get the last day's metrics in two-minute steps: cluster throughput with the busiest \
         topics, one topic's throughput, or one consumer group's lag",
        "/api/history",
        &[
            free("topic", "string", Location::Query, "Only this topic"),
            free("group", "string", Location::Query, "Return this consumer group's lag instead"),
        ],
        None,
    ),
    reads(
        "list_brokers",
        "List brokers, their log directories, and the controller quorum",
        "/api/brokers",
        &[],
        None,
    ),
    reads(
        "list_schemas",
        "List the latest schema of each subject in Schema Registry",
        "/api/registry/schemas?latestOnly=true",
        &[SEARCH, LIMIT],
        Some("entries"),
    ),
    reads(
        "list_connectors",
        "List connectors with their task states and the errors of failed tasks",
        "/api/connect/connectors?expand=status",
        &[],
        None,
    ),
    reads(
        "query_sql",
        "Run read-only SQL, in PostgreSQL's dialect: SELECT, SHOW, DESCRIBE, EXPLAIN. SELECT also \
         reads any topic, from its first record. SHOW TABLES lists what can be queried.",
        "/api/sql/query?agent=true",
        &[
            needed("sql", Location::Query, "The statements"),
            free("limit", "integer", Location::Query, "Maximum number of rows; default 100"),
            free("dialect", "string", Location::Query, DIALECT),
        ],
        None,
    ),
];

const DIALECT: &str = "ksql for the language of ksqlDB; omit it for standard SQL";

const fn changes(
    name: &'static str,
    about: &'static str,
    (method, path): (&'static str, &'static str),
    arguments: &'static [Argument],
    effect: Effect,
) -> Tool {
    Tool { name, about, method, path, arguments, list: None, effect }
}

const CHANGES: &[Tool] = &[
    changes(
        "execute_sql",
        "Run SQL statements, in PostgreSQL's dialect, that create, change or drop tables and views. \
         They are one transaction; put COMMIT between a write and a read of its view.",
        ("POST", "/api/sql/statements?agent=true"),
        &[
            needed("sql", Location::Body, "The statements"),
            free(
                "from_beginning",
                "boolean",
                Location::Body,
                "Whether new queries of ksqlDB start at the first record",
            ),
            free("dialect", "string", Location::Body, DIALECT),
        ],
        Effect::Destroys,
    ),
    changes(
        "create_topic",
        "Create a topic",
        ("POST", "/api/topics"),
        &[
            needed("name", Location::Body, "The topic name"),
            free("partitions", "integer", Location::Body, "Defaults to the broker's setting"),
            free("replicas", "integer", Location::Body, "Defaults to the broker's setting"),
            free(
                "settings",
                "object",
                Location::Body,
                "Topic configs as strings, such as retention.ms",
            ),
        ],
        Effect::Changes,
    ),
    changes(
        "change_topic_settings",
        "Alter a topic's configs",
        ("PATCH", "/api/topics/{topic}/settings"),
        &[
            TOPIC,
            Argument {
                name: "settings",
                kind: "object",
                about: "New string values by config name; null resets a config to its default",
                place: Location::WholeBody,
                is_needed: true,
            },
        ],
        Effect::Changes,
    ),
    changes(
        "write_record",
        "Produce a record",
        ("POST", "/api/topics/{topic}/records"),
        &[
            TOPIC,
            free(
                "key",
                "object",
                Location::Body,
                "For example {\"text\": \"ann\"}; no key if omitted",
            ),
            free(
                "value",
                "object",
                Location::Body,
                "Likewise. If omitted, a tombstone goes to each partition of a compacted topic that \
                 has the key",
            ),
            free("partition", "integer", Location::Body, "Chosen by the key if omitted"),
        ],
        Effect::Changes,
    ),
    changes(
        "move_group",
        "Reset the offsets of a consumer group that has no active members. Request a preview first",
        ("POST", "/api/groups/{group}/offsets"),
        &[
            GROUP,
            Argument {
                name: "to",
                kind: "",
                about: "\"earliest\", \"latest\", {\"offset\": 5}, {\"time\": epoch milliseconds} or \
                     {\"shift\": -5}",
                place: Location::Body,
                is_needed: true,
            },
            free("topic", "string", Location::Body, "Only this topic"),
            free("partition", "integer", Location::Body, "Only this partition"),
            free("preview", "boolean", Location::Body, "Dry run: only show what would change"),
        ],
        Effect::Destroys,
    ),
    changes(
        "restart_connector",
        "Restart a connector's failed tasks",
        ("POST", "/api/connect/connectors/{connector}/restart?includeTasks=true&onlyFailed=true"),
        &[CONNECTOR],
        Effect::Changes,
    ),
    changes(
        "delete_topic",
        "Delete a topic and all its records",
        ("DELETE", "/api/topics/{topic}"),
        &[TOPIC],
        Effect::Destroys,
    ),
    changes(
        "delete_group",
        "Delete a consumer group that has no active members, and its offsets",
        ("DELETE", "/api/groups/{group}"),
        &[GROUP],
        Effect::Destroys,
    ),
];

/// The tools of an assistant.
pub(crate) fn all(may_change: bool) -> impl Iterator<Item = &'static Tool> {
    READS.iter().chain(CHANGES.iter().filter(move |_| may_change))
}

/// The tool of a name, or why it cannot be used.
pub(crate) fn find(name: &str, may_change: bool) -> Result<&'static Tool, String> {
    match all(true).find(|tool| tool.name == name) {
        Some(tool) if may_change || tool.effect == Effect::Reads => Ok(tool),
        Some(_) => Err(format!("{name} modifies the cluster, which the operator has not allowed")),
        None => Err(format!("Unknown tool: {name}")),
    }
}

impl Tool {
    /// The JSON Schema of its arguments.
    pub(crate) fn input_schema(&self) -> Value {
        let property = |argument: &Argument| {
            let mut schema = json!({"description": argument.about});
            if !argument.kind.is_empty() {
                schema["type"] = json!(argument.kind);
            }
            (argument.name.to_owned(), schema)
        };
        let properties: Map<String, Value> = self.arguments.iter().map(property).collect();
        let needed = self.arguments.iter().filter(|argument| argument.is_needed);
        let needed: Vec<&str> = needed.map(|argument| argument.name).collect();
        json!({
            "type": "object",
            "properties": properties,
            "required": needed,
            "additionalProperties": false,
        })
    }

    /// The tool as the protocol describes it.
    pub(super) fn describe(&self) -> Value {
        json!({
            "name": self.name,
            "description": self.about,
            "inputSchema": self.input_schema(),
            "annotations": {
                "readOnlyHint": self.effect == Effect::Reads,
                "destructiveHint": self.effect == Effect::Destroys,
                "openWorldHint": false,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use web::Method;
    use web::api::{Found, find};

    use super::*;
    use crate::routes::ROUTES;

    #[test]
    fn each_tool_is_a_request_that_the_api_knows() {
        for tool in all(true) {
            let path = tool.path.split('?').next().unwrap();
            let names: Vec<&str> = tool.arguments.iter().map(|argument| argument.name).collect();
            for name in path.split('/').filter_map(|part| part.strip_prefix('{')) {
                assert!(names.contains(&name.trim_end_matches('}')), "{}: {name}", tool.name);
            }
            let path: Vec<String> = path.split('/').skip(1).map(str::to_owned).collect();
            let method: Method = tool.method.parse().unwrap();
            let is_elsewhere = ["registry", "connect"].contains(&&*path[1]);
            let is_known = matches!(find(&ROUTES, &method, &path), Found::Route(..));
            assert!(is_known || is_elsewhere, "{}", tool.name);
        }
    }
}
