//! The routes of records: consume, produce and export.

use web::api::{Parameter, Route};

use super::{asking, change, erasable, get, number, text};
use crate::api::{produce, records, topics};
use crate::call::Action;

const AT: Parameter = number("at", "the offset, or the timestamp in epoch milliseconds");
const UNTIL: Parameter = number("until", "only records up to this timestamp");
const PARTITION: Parameter = number("partition", "only this partition");
const LIMIT: Parameter = number("limit", "stop after this many matching records");
const SEARCH: Parameter =
    text("search", "only records whose key, value or headers contain this text (case-insensitive)");
const FILTER: Parameter = text("filter", "such as value.total > 100 and key is ann; repeatable");
const KEY_FORMAT: Parameter = text(
    "key_format",
    "auto (the default), string, latin1, int16, int32, int64, float, double, uuid, hex or base64",
);
const VALUE_FORMAT: Parameter = text("value_format", "as key_format");

const SCAN: &[Parameter] = &[
    text("from", "earliest, latest (newest first, the default), live, offset or time"),
    AT,
    UNTIL,
    PARTITION,
    LIMIT,
    SEARCH,
    FILTER,
    KEY_FORMAT,
    VALUE_FORMAT,
];

const EXPORT: &[Parameter] = &[
    text("format", "jsonl (the default) or csv"),
    text("column", "a further CSV column, such as value.total; repeatable"),
    text("from", "earliest (the default), offset or time"),
    AT,
    UNTIL,
    PARTITION,
    LIMIT,
    SEARCH,
    FILTER,
    KEY_FORMAT,
    VALUE_FORMAT,
];

const RECORDS: &str = "/api/topics/{topic}/records";
const RECORD: &str = "/api/topics/{topic}/partitions/{partition}/records/{offset}";

pub(super) const ROUTES: &[Route<Action>] = &[
    asking(
        RECORDS,
        |call| Box::pin(records::stream(call)),
        "Consume and search records, streamed as JSON lines",
        SCAN,
    ),
    change(
        ("POST", RECORDS),
        |call| Box::pin(produce::send(call)),
        "Produce a record",
        Some("NewRecord"),
        "Response",
    ),
    erasable(change(
        ("DELETE", RECORDS),
        |call| Box::pin(topics::empty(call)),
        "Delete all records of a topic",
        None,
        "",
    )),
    asking(
        "/api/topics/{topic}/export",
        |call| Box::pin(records::export(call)),
        "Export whole records as JSON Lines or CSV",
        EXPORT,
    ),
    change(
        ("POST", "/api/topics/{topic}/export"),
        |call| Box::pin(records::export_listed(call)),
        "Export the listed records; takes the query of GET",
        Some("RecordList"),
        "Response",
    ),
    asking(
        "/api/subjects/{subject}/example",
        |call| Box::pin(produce::example(call)),
        "Generate an example value of a subject's schema",
        &[number("version", "by default the latest"), text("message", "a Protobuf message")],
    ),
    asking(
        RECORD,
        |call| Box::pin(records::show(call)),
        "Get one record, up to 1 MiB",
        &[KEY_FORMAT, VALUE_FORMAT],
    ),
    change(
        ("POST", "/api/topics/{topic}/partitions/{partition}/records/{offset}/copies"),
        |call| Box::pin(records::copy(call)),
        "Produce a record again, to the same or another topic",
        Some("ResendRequest"),
        "Response",
    ),
    get(
        "/api/topics/{topic}/partitions/{partition}/records/{offset}/{part}",
        |call| Box::pin(records::download(call)),
        "Download a record's key or value",
    ),
];
