//! Runs scripts: statements, and the shell's own commands.

use std::future::pending;
use std::path::Path;
use std::time::Duration;

use env::Env;
use serde_json::Value;
use sql_client::Reply;
use sql_syntax::{Position, Statement, StatementText, parse_statement, tokenize};

use crate::access::Access;
use crate::arguments::{Dialect, OutputFormat};
use crate::entities::render;
use crate::output::Output;
use crate::standard::{self, Standard};
use crate::{Arguments, Error, relations, rows};

/// How deep RUN SCRIPT may nest.
const SCRIPTS_MAX: usize = 16;

const HELP: &str = r#"A statement ends with a semicolon. Ctrl-C stops a query, and Tab completes names.

  SELECT * FROM orders LIMIT 10;           read a topic, a table or a view
  SELECT * FROM "page-views";              quote a name with hyphens or capitals
  SUBSCRIBE orders;                        read it, and follow its changes
  CREATE MATERIALIZED VIEW v AS ...;       keep a query's result up to date
  SHOW TABLES;  SHOW VIEWS;  SHOW QUERIES;  SHOW FUNCTIONS;  DESCRIBE orders;

Commands of the shell:
  \d  \dt  \dv  \dm                        list all, tables and topics, views, materialized views
  \d NAME                                  show the columns
  dialect POSTGRES | KSQL                  choose standard SQL or ksqlDB's language
  RUN SCRIPT 'FILE'                        run the statements in a file
  SPOOL FILE | OFF                         copy the output to a file
  SET CLI WRAP ON | OFF                    wrap or cut long values, in ksqlDB's language
  SET CLI COLUMN-WIDTH N                   0 fits the columns to their values
  output TABULAR | JSON                    change the output format
  server [URL]                             show or change the server
  version, history, clear, help, exit"#;

pub(crate) struct Session {
    pub(crate) client: sql_client::Session,
    pub(crate) output: Output,
    /// Whether Ctrl-C stops the statement instead of the process.
    pub(crate) is_interactive: bool,
    pub(crate) has_exited: bool,
    /// Whether writes that follow each other commit together, as in `psql -c`.
    pub(crate) groups_writes: bool,
    pub(crate) standard: Standard,
    pub(crate) env: Env,
    pub(crate) row_limit: Option<u64>,
    pub(crate) timeout: Option<Duration>,
    /// Otherwise a script may be meant for ksqlDB.
    is_dialect_chosen: bool,
    access: Access,
    scripts: usize,
}

impl Session {
    pub(crate) fn new(env: &Env, arguments: &Arguments) -> Result<Self, Error> {
        let access = Access::new(env, arguments)?;
        let mut client = sql_client::Session::new(access.server(env, &access.url)?);
        client.variables.extend(arguments.define.iter().cloned());
        client.is_postgres = arguments.dialect != Some(Dialect::Ksql);
        Ok(Session {
            client,
            output: Output::new(env, arguments.cluster.format),
            is_interactive: false,
            has_exited: false,
            groups_writes: false,
            standard: Standard::default(),
            is_dialect_chosen: arguments.dialect.is_some(),
            env: env.clone(),
            access,
            row_limit: arguments.query_row_limit,
            timeout: arguments.query_timeout.map(Duration::from_millis),
            scripts: 0,
        })
    }

    pub(crate) fn run_file(&mut self, path: &Path) -> Result<(), Error> {
        self.with_file(path, Self::run_script)
    }

    fn with_file(
        &mut self,
        path: &Path,
        work: fn(&mut Self, &str) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if self.scripts == SCRIPTS_MAX {
            return Err(Error::Usage(format!("scripts are nested more than {SCRIPTS_MAX} deep")));
        }
        let bytes =
            self.env.files().read(path).map_err(|error| Error::file(path.display(), &error))?;
        let text = decode(bytes, &path.display().to_string())?;
        self.scripts += 1;
        let ended = work(self, &text);
        self.scripts -= 1;
        ended
    }

    /// Runs statements until one fails. The last needs no semicolon.
    pub(crate) fn run_script(&mut self, text: &str) -> Result<(), Error> {
        self.reject_ksql(text)?;
        let mut rest = StatementText { text, position: Position::START };
        // A command may change the dialect of the rest.
        while !self.has_exited
            && let Some(statement) = take_first(&mut rest, self.client.is_postgres)
        {
            let ran = match self.run_command(statement.text) {
                Ok(false) => self.run_with_group(statement, &mut rest),
                other => other.map(drop),
            };
            match ran {
                Ok(()) => {}
                Err(error) if self.is_interactive && self.standard.is_in_block() => {
                    return self.skip_block(&error, rest);
                }
                Err(Error::OutputClosed) if !self.is_interactive => return Err(self.cut_off(rest)),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// A closed output is the regular end only of a script's last statement, outside a block.
    fn cut_off(&self, mut rest: StatementText<'_>) -> Error {
        let loss = match take_first(&mut rest, self.client.is_postgres) {
            _ if self.standard.is_in_block() => "the transaction is rolled back".to_owned(),
            Some(next) => {
                format!("the statements from line {} on have not run", next.position.line)
            }
            None => return Error::OutputClosed,
        };
        Error::Usage(format!("the output was closed, so {loss}"))
    }

    /// Runs a statement, and takes from `rest` those that commit with it.
    fn run_with_group(
        &mut self,
        statement: StatementText<'_>,
        rest: &mut StatementText<'_>,
    ) -> Result<(), Error> {
        let may_group = self.groups_writes
            && self.client.is_postgres
            && !self.standard.is_in_block()
            && is_write(statement.text);
        let count = if may_group { up_to_last_write(*rest) } else { 0 };
        if count == 0 {
            return self.run_statement(statement);
        }
        self.run_muted("BEGIN")?;
        self.run_statement(statement)?;
        for next in std::iter::from_fn(|| take_first(rest, true)).take(count) {
            self.run_statement(next)?;
        }
        self.run_muted("COMMIT")
    }

    fn run_muted(&mut self, text: &str) -> Result<(), Error> {
        self.output.is_muted = true;
        let ran = self.run_statement(StatementText { text, position: Position::START });
        self.output.is_muted = false;
        ran
    }

    /// After an error in a pasted block, runs only the statement that ends it, as a rollback.
    fn skip_block(&mut self, error: &Error, mut rest: StatementText<'_>) -> Result<(), Error> {
        self.standard.abort_block();
        error.report();
        let mut statements = std::iter::from_fn(|| take_first(&mut rest, true));
        let end = statements.find(|statement| standard::ends_block(statement.text));
        end.map_or(Ok(()), |statement| self.run_statement(statement))
    }

    /// Fails if a script, or one that it runs, is meant for ksqlDB while nobody has said so.
    fn reject_ksql(&mut self, text: &str) -> Result<(), Error> {
        if self.is_dialect_chosen {
            return Ok(());
        }
        let mut rest = StatementText { text, position: Position::START };
        let statements: Vec<_> = std::iter::from_fn(|| take_first(&mut rest, true))
            .take_while(|it| !starts_with(it.text, &["DIALECT", "SERVER", "EXIT", "QUIT"]))
            .collect();
        let checked = self.env.block_on(self.client.reject_ksql(&statements));
        checked.map_err(standard::explained)?;
        for statement in statements.iter().filter(|it| starts_with(it.text, &["RUN"])) {
            let text = self.client.substitute(statement.text)?;
            // The script itself may define a variable in the path, or write the file.
            if let Ok(Statement::RunScript(path)) =
                parse_statement(&text, Position::START, &|_| None)
                && self.env.files().exists(Path::new(&path)).unwrap_or(false)
            {
                self.with_file(Path::new(&path), Self::reject_ksql)?;
            }
        }
        Ok(())
    }

    /// Runs a line if it is a command of the shell. Returns whether it was.
    pub(crate) fn run_command(&mut self, line: &str) -> Result<bool, Error> {
        let line = line.trim().trim_end_matches(';');
        let (lower, last) =
            (line.to_lowercase(), line.split_whitespace().next_back().unwrap_or_default());
        match lower.split_whitespace().collect::<Vec<_>>()[..] {
            ["exit" | "quit" | "\\q"] => self.has_exited = true,
            ["help" | "\\?" | "\\h"] => self.output.lines(HELP)?,
            [command, ..] if command.starts_with('\\') => relations::run(self, line)?,
            ["version"] => self.show_version()?,
            ["server"] => self.output.lines(&self.client.server.address())?,
            ["server" | "dialect", _] if self.standard.is_in_block() => {
                return Err(Error::Usage("end the transaction block first".to_owned()));
            }
            ["server", _] => {
                self.client.server = self.access.server(&self.env, last)?;
                self.client.sequence_number = None;
                self.standard = Standard::default();
                self.show_version()?;
            }
            ["dialect", name @ ("postgres" | "ksql")] => {
                self.client.is_postgres = name == "postgres";
                self.is_dialect_chosen = true;
            }
            ["output", "json"] => self.output.format = OutputFormat::Json,
            ["output", "tabular"] => self.output.format = OutputFormat::Table,
            ["spool", "off"] => self.output.spool(None)?,
            ["spool", _] => self.output.spool(Some(last.trim_matches('\'').into()))?,
            ["set", "cli", "wrap", state @ ("on" | "off")] => self.output.wraps = state == "on",
            ["set", "cli", "column-width", width] if width.parse::<u16>().is_ok() => {
                self.output.column_width = width.parse().unwrap_or_default();
            }
            ["set", "cli", ..] | ["dialect" | "output" | "spool" | "server", ..] => {
                return Err(Error::Usage(format!("invalid command: {line}; type help")));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    pub(crate) fn show_version(&mut self) -> Result<(), Error> {
        let address = self.client.server.address();
        let info = self.env.block_on(self.client.server.call("/info", None))?;
        let version = info["KsqlServerInfo"]["version"].as_str();
        let version = version.ok_or_else(|| sql_client::Error::NotSqlServer(address.clone()))?;
        let own = env!("CARGO_PKG_VERSION");
        self.output
            .lines(&format!("Ottla SQL shell {own}; the server at {address} has version {version}"))
    }

    fn run_statement(&mut self, statement: StatementText<'_>) -> Result<(), Error> {
        if self.client.is_postgres && !starts_with(statement.text, &["DEFINE", "UNDEFINE", "RUN"]) {
            return self.env.clone().block_on(standard::run(self, statement));
        }
        let (env, is_interactive) = (self.env.clone(), self.is_interactive);
        let interrupted =
            async { if is_interactive { tokio::signal::ctrl_c().await } else { pending().await } };
        let script = env.block_on(async {
            tokio::select! {
                ended = self.show(statement) => ended,
                _ = interrupted => Err(Error::Usage("\nInterrupted".to_owned())),
            }
        });
        // Also after an error or an interruption, so that no row is lost that has arrived.
        self.output.end_table()?;
        script?.map_or(Ok(()), |path| self.run_file(Path::new(&path)))
    }

    /// Runs a statement and shows what it gives. Returns the path of RUN SCRIPT.
    async fn show(&mut self, statement: StatementText<'_>) -> Result<Option<String>, Error> {
        match self.client.run(statement).await? {
            Reply::Script(path) => return Ok(Some(path)),
            Reply::Entities(entities) => {
                for entity in &entities {
                    self.show_entity(entity)?;
                }
            }
            Reply::Rows(mut rows) => {
                let limit = self.row_limit.unwrap_or(u64::MAX);
                let showing = rows::show(&self.env, &mut rows, &mut self.output, limit);
                match self.timeout {
                    Some(timeout) => {
                        tokio::time::timeout(timeout, showing).await.unwrap_or(Ok(()))?
                    }
                    None => showing.await?,
                }
            }
        }
        Ok(None)
    }

    pub(crate) fn show_entity(&mut self, entity: &Value) -> Result<(), Error> {
        let is_json = self.output.format == OutputFormat::Json;
        self.output.write(&if is_json { format!("{entity}\n") } else { render(entity) })
    }
}

pub(crate) fn starts_with(text: &str, words: &[&str]) -> bool {
    tokenize(text).next().is_some_and(|first| words.iter().any(|word| first.is(word)))
}

fn is_write(text: &str) -> bool {
    starts_with(text, &["INSERT", "UPDATE", "DELETE", "TRUNCATE"])
}

/// Counts the statements up to the last write that only writes and queries precede.
fn up_to_last_write(mut rest: StatementText<'_>) -> usize {
    let texts: Vec<_> = std::iter::from_fn(|| take_first(&mut rest, true))
        .map(|statement| statement.text)
        .take_while(|text| {
            is_write(text) || starts_with(text, &["SELECT", "WITH", "TABLE", "VALUES"])
        })
        .collect();
    texts.iter().rposition(|text| is_write(text)).map_or(0, |index| index + 1)
}

/// Removes the first statement of a script. As in psql, a backslash command ends with its line.
fn take_first<'a>(rest: &mut StatementText<'a>, is_postgres: bool) -> Option<StatementText<'a>> {
    let before = rest.text;
    let (statement, _) = rest.take_first(is_postgres)?;
    let command = statement.text.split_once('\n').filter(|_| statement.text.starts_with('\\'));
    let Some((line, after)) = command else { return Some(statement) };
    rest.text = &before[before.len() - rest.text.len() - after.len()..];
    rest.position = Position { line: statement.position.line + 1, column: 1 };
    Some(StatementText { text: line, ..statement })
}

/// Returns the text of a script in UTF-8, or in UTF-16 with a byte order mark.
pub(crate) fn decode(bytes: Vec<u8>, name: &str) -> Result<String, Error> {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, odd) = rest.as_chunks::<2>();
        String::from_utf16(&pairs.iter().copied().map(unit).collect::<Vec<_>>())
            .ok()
            .filter(|_| odd.is_empty())
    };
    let text = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok().filter(|text| !text.contains('\0')),
    };
    // A string of several lines is the same whichever system saved the script.
    let text = text.map(|text| text.replace("\r\n", "\n"));
    text.ok_or_else(|| Error::file(name, &"the text is not UTF-8; save it with that encoding"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_utf8_or_marked_utf16() {
        assert_eq!(decode(vec![0xff, 0xfe, 0xe9, 0], "f").expect("UTF-16"), "é");
        for wrong in [&b"caf\xe9"[..], b"a\0b\0", b"\xff\xfea"] {
            assert!(
                decode(wrong.to_vec(), "f")
                    .expect_err("not UTF-8")
                    .to_string()
                    .contains("not UTF-8")
            );
        }
    }
}
