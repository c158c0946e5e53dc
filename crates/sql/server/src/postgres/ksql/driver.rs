//! The statements of PostgreSQL that drivers and connection pools send by themselves.

use sql_binder::{SessionCommand as Command, TransactionMode};
use sql_expr::{Compiler, Options, Slot};
use sql_syntax::{
    Expr, ExprKind, Position, SelectItem, Statement, Token, TokenKind, parse_statement, tokenize,
};
use sql_types::{Field, SqlType, Value};

use super::Table;
use crate::postgres::error::{INVALID_VALUE, NOT_SUPPORTED, PgError, Result};
use crate::session::Session;

/// The run-time parameters that a client is told. They never change.
pub(crate) const PARAMETERS: &[(&str, &str)] = &[
    ("server_version", "16.0"),
    ("server_encoding", "UTF8"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO, MDY"),
    ("TimeZone", "UTC"),
    ("integer_datetimes", "on"),
    ("standard_conforming_strings", "on"),
    ("transaction_isolation", "read committed"),
];

/// Whether a value of a run-time parameter leaves results as they are.
pub(crate) fn accepts(name: &str, value: &str) -> bool {
    let value = value.trim_matches('\'').to_ascii_uppercase();
    match name.to_ascii_lowercase().as_str() {
        // No type has a time zone, doubles are exact, and there are no schemas.
        "application_name"
        | "client_min_messages"
        | "extra_float_digits"
        | "intervalstyle"
        | "search_path"
        | "timezone" => true,
        "client_encoding" => ["UTF8", "UTF-8", "UNICODE", "SQL_ASCII"].contains(&value.as_str()),
        "datestyle" => value.starts_with("ISO"),
        "standard_conforming_strings" => value == "ON",
        "statement_timeout" => value == "0",
        _ => false,
    }
}

/// The first tokens of a statement, without its semicolon.
fn words(text: &str) -> Vec<Token<'_>> {
    tokenize(text).take(8).filter(|token| !token.is(";")).collect()
}

pub(super) fn command(text: &str) -> Result<Option<Command>> {
    Ok(Some(match &words(text)[..] {
        [first, ..] if first.is("BEGIN") || first.is("START") => {
            Command::Begin(TransactionMode::default())
        }
        [first, ..] if first.is("COMMIT") || first.is("END") => Command::Commit,
        [first, ..] if first.is("ROLLBACK") || first.is("ABORT") => Command::Rollback,
        [first, all] if first.is("DISCARD") && all.is("ALL") => Command::Discard("ALL"),
        [first, .., name] if first.is("DEALLOCATE") => Command::Deallocate(match name.kind {
            TokenKind::Word if name.is("ALL") => None,
            TokenKind::Word => Some(name.text.to_ascii_lowercase()),
            _ => Some(name.unquoted()),
        }),
        // The language's own SET has a string here.
        [first, name, rest @ ..] if first.is("SET") && name.kind == TokenKind::Word => {
            let (name, rest) = match rest {
                [next, rest @ ..] if name.is("SESSION") || name.is("LOCAL") => (next, rest),
                _ => (name, rest),
            };
            let value = rest.get(1).map(Token::unquoted).unwrap_or_default();
            if !["CHARACTERISTICS", "TRANSACTION", "TIME"].iter().any(|it| name.is(it))
                && !accepts(name.text, &value)
            {
                return Err(PgError::new(
                    NOT_SUPPORTED,
                    format!("{}={value} is not supported", name.text),
                ));
            }
            // It changes nothing.
            Command::SetTransaction { mode: TransactionMode::default(), is_default: false }
        }
        _ => return Ok(None),
    }))
}

/// Answers `SHOW` of a run-time parameter, and `SELECT` without `FROM`.
pub(super) fn table(session: &Session, text: &str) -> Result<Option<Table>> {
    let single = |columns, row| Some(Table { columns, rows: [row].into() });
    match &words(text)[..] {
        [first, name, rest @ ..] if first.is("SHOW") => {
            let name = if name.is("TRANSACTION") && !rest.is_empty() {
                "transaction_isolation"
            } else {
                name.text
            };
            let found = PARAMETERS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            Ok(found.and_then(|(name, value)| {
                single(vec![Field::new(*name, SqlType::String)], vec![Value::string(*value)])
            }))
        }
        [first, ..] if first.is("SELECT") => {
            if tokenize(text).any(|token| token.is("FROM")) {
                return Ok(None);
            }
            let end =
                tokenize(text).find(|token| token.is(";")).map_or(text.len(), |token| token.offset);
            let query = parse_statement(
                &format!("{}\nFROM NOTHING", &text[..end]),
                Position::START,
                &|_| None,
            );
            let Ok(Statement::Query(query)) = query else { return Ok(None) };
            let columns = query.select.iter().map(|item| constant(session, item));
            Ok(columns
                .collect::<Result<Option<_>>>()?
                .and_then(|(columns, row)| single(columns, row)))
        }
        _ => Ok(None),
    }
}

/// Returns `None` for what only standard SQL may know.
fn constant(session: &Session, item: &SelectItem) -> Result<Option<(Field, Value)>> {
    let SelectItem::Single { expression, alias } = item else {
        return Err(PgError::new(NOT_SUPPORTED, "* needs a FROM clause"));
    };
    let name = alias.as_deref().unwrap_or("?column?");
    if matches!(&expression.kind, ExprKind::Call { name, arguments } if name == "VERSION" && arguments.is_empty())
    {
        let version =
            format!("PostgreSQL {} (Ottla {})", PARAMETERS[0].1, env!("CARGO_PKG_VERSION"));
        return Ok(Some((Field::new(name, SqlType::String), Value::string(version))));
    }
    let host = &session.server.host;
    let compiler = Compiler::new(host.functions.clone(), host.context.clone(), Options::default());
    let compiled =
        compiler.compile(expression, &|_: &Expr| Ok::<Option<Slot>, sql_expr::Error>(None));
    let Ok(compiled) = compiled else { return Ok(None) };
    let mut errors = Vec::new();
    let value = compiled.eval(&[], &mut errors);
    match errors.pop() {
        Some(error) => Err(PgError::new(INVALID_VALUE, error)),
        None => Ok(Some((
            Field::new(name, compiled.sql_type().cloned().unwrap_or(SqlType::String)),
            value,
        ))),
    }
}
