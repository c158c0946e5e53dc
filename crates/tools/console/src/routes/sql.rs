//! The routes of streaming SQL.

use web::api::Route;

use super::{asking, change, get, number, text};
use crate::api::{sql, sql_names};
use crate::call::Action;

pub(super) const ROUTES: &[Route<Action>] = &[
    get(
        "/api/sql",
        |call| Box::pin(sql::list(call)),
        "List SQL streams, tables and persistent queries",
    ),
    get(
        "/api/sql/names",
        |call| Box::pin(sql_names::list(call)),
        "List the keywords, functions and topics that SQL statements can use",
    ),
    get(
        "/api/sql/topics/{topic}",
        |call| Box::pin(sql_names::topic(call)),
        "Get a topic's inferred columns, and the CREATE STREAM statement for it",
    ),
    asking(
        "/api/sql/query",
        |call| Box::pin(sql::query(call)),
        "Run read-only SQL statements, for at most 15 seconds",
        &[
            text("sql", "the statements"),
            text("dialect", "ksql for ksqlDB's language; the default is standard SQL"),
            number("limit", "stop after this many rows; the default is 100"),
        ],
    ),
    change(
        ("POST", "/api/sql/statements"),
        |call| Box::pin(sql::execute(call)),
        "Run SQL statements, for at most 15 seconds",
        Some("SqlScript"),
        "Response",
    ),
    change(
        ("POST", "/api/sql/stream"),
        |call| Box::pin(sql::stream(call)),
        "Run SQL statements, and stream their results as lines of JSON",
        Some("SqlScript"),
        "Response",
    ),
];
