//! Parses a logged statement far enough to know what it does to tables.

use super::cursor::Cursor;
use super::edit::Edit;
use super::{Session, TableId, clauses, tokens, writes};

/// What a statement does.
#[derive(Clone, Debug)]
pub(crate) enum Statement {
    CreateTable {
        id: TableId,
        if_not_exists: bool,
        body: Body,
    },
    AlterTable(TableId, Box<Edit>),
    /// CREATE TABLE or ALTER TABLE with clauses that cannot be parsed.
    Unparsed(TableId),
    DropTables(Vec<TableId>),
    RenameTables(Vec<(TableId, TableId)>),
    Truncate(TableId),
    CreateDatabase {
        name: String,
        if_not_exists: bool,
        charset: Option<String>,
    },
    AlterDatabase {
        name: String,
        charset: Option<String>,
    },
    DropDatabase(String),
    /// It may write rows of these tables, and was logged as a statement.
    Write(Vec<TableId>),
    /// It calls a stored function of this database that writes rows, and was logged as a statement.
    Call(String),
    /// It changes no table.
    Other,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    Columns(Box<Edit>),
    Like(TableId),
    /// CREATE TABLE … SELECT, logged as a statement.
    Select,
}

/// A statement changes tables, and it is not known which.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot parse the DDL statement: {0}")]
pub(crate) struct UnsupportedDdl(pub(super) String);

impl Statement {
    pub(crate) fn parse(sql: &str, session: &Session<'_>) -> Result<Self, UnsupportedDdl> {
        let (tokens, is_complete) = tokens::read(sql, session);
        let mut cursor = Cursor::new(tokens);
        // SET STATEMENT a = b FOR …
        if cursor.take_all(&["SET", "STATEMENT"]) {
            while cursor.peek().is_some() && !cursor.take("FOR") {
                cursor.skip();
            }
        }
        match statement(&mut cursor, session) {
            Some(Self::CreateTable { id, .. } | Self::AlterTable(id, _)) if !is_complete => {
                Ok(Self::Unparsed(id))
            }
            Some(statement) => Ok(statement),
            None => Err(UnsupportedDdl(sql.chars().take(200).collect())),
        }
    }

    /// Returns whether it may change the columns or the key of a table.
    pub(crate) fn may_change(&self, table: &TableId) -> bool {
        let is = |id: &TableId| id == table;
        match self {
            // MySQL logs this also if the table exists. If it does not, a DROP came first.
            Self::CreateTable { if_not_exists: true, .. } => false,
            Self::CreateTable { id, .. } | Self::Unparsed(id) => is(id),
            Self::AlterTable(id, edit) => {
                is(id) && !edit.keeps_columns() || edit.new_name.as_ref().is_some_and(is)
            }
            Self::DropTables(ids) => ids.iter().any(is),
            Self::RenameTables(pairs) => pairs.iter().any(|(from, to)| is(from) || is(to)),
            Self::CreateDatabase { name, if_not_exists: false, .. } | Self::DropDatabase(name) => {
                *name == table.0
            }
            _ => false,
        }
    }

    /// Returns whether it may change the character set of a column of a table.
    pub(crate) fn may_change_charset(&self, table: &TableId, column: &str) -> bool {
        let Self::AlterTable(_, edit) = self else { return self.may_change(table) };
        self.may_change(table) && edit.may_change_charset(column)
    }

    /// Returns whether it may change the default character set of a database.
    pub(crate) fn may_change_database(&self, database: &str) -> bool {
        matches!(self,
            Self::CreateDatabase { name, if_not_exists: false, .. }
            | Self::AlterDatabase { name, .. }
            | Self::DropDatabase(name) if name == database)
    }
}

fn statement(cursor: &mut Cursor, session: &Session<'_>) -> Option<Statement> {
    if cursor.take("CREATE") {
        cursor.take_all(&["OR", "REPLACE"]);
        if cursor.take("TABLE") {
            return create_table(cursor, session);
        }
        if cursor.take_all(&["UNIQUE", "INDEX"]) {
            return create_unique_index(cursor, session);
        }
        if cursor.take_any(&["DATABASE", "SCHEMA"]) {
            let if_not_exists = cursor.take_all(&["IF", "NOT", "EXISTS"]);
            let name = session.fold(cursor.name()?);
            let charset = database_charset(cursor, session)?;
            let charset = charset.unwrap_or_else(|| session.server_charset.map(str::to_owned));
            return Some(Statement::CreateDatabase { name, if_not_exists, charset });
        }
    } else if cursor.take("ALTER") {
        while cursor.take_any(&["ONLINE", "OFFLINE", "IGNORE"]) {}
        if cursor.take("TABLE") {
            cursor.take_all(&["IF", "EXISTS"]);
            let id = session.table(cursor)?;
            return Some(match clauses::alter(cursor, session) {
                Some(edit) => Statement::AlterTable(id, Box::new(edit)),
                None => Statement::Unparsed(id),
            });
        }
        if cursor.take_any(&["DATABASE", "SCHEMA"]) {
            return alter_database(cursor, session);
        }
    } else if cursor.take("DROP") {
        return drop_statement(cursor, session);
    } else if cursor.take("RENAME") {
        if cursor.take_any(&["TABLE", "TABLES"]) {
            return rename_tables(cursor, session);
        }
    } else if cursor.take("TRUNCATE") {
        cursor.take("TABLE");
        return session.table(cursor).map(Statement::Truncate);
    } else {
        return writes::statement(cursor, session);
    }
    Some(Statement::Other)
}

fn create_table(cursor: &mut Cursor, session: &Session<'_>) -> Option<Statement> {
    let if_not_exists = cursor.take_all(&["IF", "NOT", "EXISTS"]);
    let id = session.table(cursor)?;
    let in_brackets = cursor.sign('(');
    let body = if cursor.take("LIKE") {
        session.table(cursor).map(Body::Like)
    } else if cursor.has_later("SELECT") || cursor.has_later("TABLE") {
        Some(Body::Select)
    } else {
        let edit = in_brackets.then(|| clauses::create(cursor, session)).flatten();
        edit.map(|edit| Body::Columns(Box::new(edit)))
    };
    Some(match body {
        Some(body) => Statement::CreateTable { id, if_not_exists, body },
        None => Statement::Unparsed(id),
    })
}

fn create_unique_index(cursor: &mut Cursor, session: &Session<'_>) -> Option<Statement> {
    let mut is_hash = false;
    while !cursor.take("ON") {
        is_hash |= cursor.next()?.is("HASH");
    }
    let id = session.table(cursor)?;
    let Some(mut key) = clauses::key(cursor, false) else { return Some(Statement::Unparsed(id)) };
    key.is_hash |= is_hash;
    Some(Statement::AlterTable(id, Box::new(Edit { keys: vec![key], ..Edit::default() })))
}

/// Parses the options of a database. The middle `None` means that they name no character set, the
/// inner one that the server's is meant and not known.
fn database_charset(cursor: &mut Cursor, session: &Session<'_>) -> Option<Option<Option<String>>> {
    let mut options = Edit::default();
    while cursor.peek().is_some() {
        clauses::option(cursor, &mut options)?;
    }
    Some(options.charset.map(|name| match name.as_str() {
        "default" => session.server_charset.map(str::to_owned),
        _ => Some(name),
    }))
}

fn alter_database(cursor: &mut Cursor, session: &Session<'_>) -> Option<Statement> {
    let options = ["DEFAULT", "CHARACTER", "CHAR", "CHARSET", "COLLATE", "READ"];
    let name = if cursor.has(0, &options) { session.database.to_owned() } else { cursor.name()? };
    Some(match database_charset(cursor, session)? {
        Some(charset) => Statement::AlterDatabase { name: session.fold(name), charset },
        None => Statement::Other,
    })
}

fn drop_statement(cursor: &mut Cursor, session: &Session<'_>) -> Option<Statement> {
    if cursor.take_any(&["TABLE", "TABLES"]) {
        cursor.take_all(&["IF", "EXISTS"]);
        let mut ids = vec![session.table(cursor)?];
        while cursor.sign(',') {
            ids.push(session.table(cursor)?);
        }
        return Some(Statement::DropTables(ids));
    }
    if cursor.take_any(&["DATABASE", "SCHEMA"]) {
        cursor.take_all(&["IF", "EXISTS"]);
        return Some(Statement::DropDatabase(session.fold(cursor.name()?)));
    }
    if cursor.take("INDEX") {
        cursor.take_all(&["IF", "EXISTS"]);
        if cursor.name()?.eq_ignore_ascii_case("PRIMARY") && cursor.take("ON") {
            let edit = Edit { drops_primary_key: true, ..Edit::default() };
            return Some(Statement::AlterTable(session.table(cursor)?, Box::new(edit)));
        }
    }
    Some(Statement::Other)
}

fn rename_tables(cursor: &mut Cursor, session: &Session<'_>) -> Option<Statement> {
    cursor.take_all(&["IF", "EXISTS"]);
    let mut pairs = Vec::new();
    while pairs.is_empty() || cursor.sign(',') {
        let from = session.table(cursor)?;
        // NOWAIT and WAIT n may come between.
        while !cursor.take("TO") {
            cursor.next()?;
        }
        pairs.push((from, session.table(cursor)?));
    }
    Some(Statement::RenameTables(pairs))
}
