//! The interactive prompt: line editing, history and completion.

use std::collections::BTreeSet;
use std::path::PathBuf;

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::history::{FileHistory, History};
use rustyline::{CompletionType, Config, Context, Editor};
use serde_json::{Value, json};
use sql_syntax::{KEYWORDS, Position, quote_name, tokenize, tokenize_in};

use crate::Error;
use crate::session::Session;

const HISTORY_MAX: usize = 1_000;
const INTRODUCTION: &str = "This is standard SQL, as in PostgreSQL. \\d lists what you can query.";

/// Reads and runs statements until `exit` or Ctrl-D.
pub(crate) fn run(session: &mut Session) -> Result<(), Error> {
    session.show_version()?;
    if session.client.is_postgres {
        session.output.lines(INTRODUCTION)?;
    }
    session.output.lines("Type help for help, and exit or Ctrl-D to leave.\n")?;
    session.is_interactive = true;
    let failed = |error: ReadlineError| Error::file("the terminal", &error);
    let config =
        Config::builder().completion_type(CompletionType::List).max_history_size(HISTORY_MAX);
    let mut editor: Editor<Names, FileHistory> =
        Editor::with_config(config.map_err(failed)?.build()).map_err(failed)?;
    let history =
        std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".ottla_sql_history"));
    // The shell works without its history, as on a read-only file system.
    let _ = history.as_ref().map(|path| editor.load_history(path));
    editor.set_helper(Some(Names::fetch(session)));
    let mut text = String::new();
    while !session.has_exited {
        match editor.readline(&prompt(session, text.is_empty())) {
            Ok(line) if !text.is_empty() && line.trim() == "exit" => {
                eprintln!("The statement above has no semicolon; it was not run.");
                break;
            }
            Ok(line) => text += &(line + "\n"),
            Err(ReadlineError::Interrupted) => text.clear(),
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(failed(error)),
        }
        match run_input(session, &mut editor, &text) {
            Ok(false) => continue,
            Err(Error::OutputClosed) => break,
            Err(error) => {
                session.standard.abort_input(&text);
                error.report();
            }
            Ok(true) => {}
        }
        // A connector's settings hold passwords.
        let has_secrets = tokenize(&text)
            .chain(tokenize_in(&text, Position::START, true))
            .any(|token| token.is("CONNECTOR") || token.is("SINK"));
        if !has_secrets {
            let _ = editor.add_history_entry(text.trim());
            let _ = history.as_ref().map(|path| editor.append_history(path));
        }
        if tokenize(&text).any(|token| {
            ["CREATE", "DROP", "ALTER", "RUN", "SERVER", "DIALECT"]
                .iter()
                .any(|word| token.is(word))
        }) {
            editor.set_helper(Some(Names::fetch(session)));
        }
        text.clear();
    }
    Ok(())
}

/// That of standard SQL shows the state of the transaction, as psql's does.
fn prompt(session: &Session, is_first_line: bool) -> String {
    if !session.client.is_postgres {
        return if is_first_line { "ksql> " } else { "    > " }.to_owned();
    }
    let line = if is_first_line { '=' } else { '-' };
    let block = match &session.standard {
        standard if standard.has_failed() => "!",
        standard if standard.is_in_block() => "*",
        _ => "",
    };
    format!("ottla{line}{block}> ")
}

/// Runs the input if it is complete. Returns whether it was.
fn run_input(
    session: &mut Session,
    editor: &mut Editor<Names, FileHistory>,
    text: &str,
) -> Result<bool, Error> {
    let last = tokenize_in(text, Position::START, session.client.is_postgres).last();
    match text.trim().trim_end_matches(';').to_lowercase().as_str() {
        "clear" => drop(editor.clear_screen()),
        "history" if !editor.history().is_empty() => {
            editor.history().iter().try_for_each(|entry| session.output.lines(entry))?
        }
        "history" => {}
        _ if text.trim().lines().count() == 1 && session.run_command(text)? => {}
        _ if last.is_some_and(|it| !it.is(";")) => return Ok(false),
        _ => session.run_script(text)?,
    }
    Ok(true)
}

const QUOTES: [char; 2] = ['`', '"'];

/// Writes a name of ksqlDB's catalog, which is in upper case unless it was quoted, in standard SQL.
fn standard_name(name: &str) -> String {
    let has_lower = name.contains(|it: char| it.is_ascii_lowercase());
    let name = if has_lower { name.to_owned() } else { name.to_ascii_lowercase() };
    let is_plain = |part: &str| {
        part.starts_with(|it: char| !it.is_ascii_digit())
            && part.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '_'))
    };
    if name.split('.').all(is_plain) { name } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// What Tab completes: keywords, and the server's functions, streams, tables, columns, queries and topics.
struct Names(BTreeSet<String>);

impl Names {
    fn fetch(session: &mut Session) -> Self {
        let mut names = Names(KEYWORDS.split_whitespace().map(str::to_owned).collect());
        let request = json!({"ksql": "SHOW FUNCTIONS; DESCRIBE STREAMS; DESCRIBE TABLES; SHOW QUERIES; SHOW TOPICS;"});
        // Keywords alone still help.
        if let Ok(entities) =
            session.env.block_on(session.client.server.call("/ksql", Some(&request)))
        {
            names.collect(&entities, session.client.is_postgres);
        }
        names
    }

    fn collect(&mut self, json: &Value, is_postgres: bool) {
        let written = |name: &str| {
            if is_postgres { standard_name(name) } else { quote_name(name).into_owned() }
        };
        let own = ["name", "id"].into_iter().filter_map(|member| json[member].as_str());
        self.0.extend(own.filter(|name| !name.contains(char::is_control)).map(written));
        let members = json.as_object().into_iter().flat_map(|object| object.values());
        members.chain(sql_client::items(json)).for_each(|inner| self.collect(inner, is_postgres));
    }

    /// Returns where the last word starts, and its completions in the case that it was typed in.
    fn candidates(&self, line: &str) -> (usize, Vec<String>) {
        let start = line
            .trim_end_matches(|letter: char| letter.is_alphanumeric() || "_`\"".contains(letter))
            .len();
        let (typed, upper) = (&line[start..], line[start..].to_uppercase());
        let fitting = self.0.iter().filter(|name| {
            name.to_uppercase()
                .trim_start_matches(QUOTES)
                .starts_with(upper.trim_start_matches(QUOTES))
        });
        let as_typed = |name: &String| {
            if typed != upper && !name.starts_with(QUOTES) {
                name.to_lowercase()
            } else {
                name.clone()
            }
        };
        (start, fitting.map(as_typed).collect())
    }
}

impl Completer for Names {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(self.candidates(&line[..position]))
    }
}

impl rustyline::hint::Hinter for Names {
    type Hint = String;
}

impl rustyline::highlight::Highlighter for Names {}
impl rustyline::validate::Validator for Names {}
impl rustyline::Helper for Names {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_complete_in_the_typed_case_and_with_their_quotes() {
        let mut names = Names(BTreeSet::new());
        names.collect(
            &json!([{"name": "ORDERS", "fields": [{"name": "orderId"}, {"name": "TOTAL"}]}]),
            false,
        );
        assert_eq!(
            names.candidates("select o.ord"),
            (9, vec!["orders".to_owned(), "`orderId`".to_owned()])
        );
        assert_eq!(names.candidates("é TO"), (3, vec!["TOTAL".to_owned()]));
    }

    #[test]
    fn standard_sql_gets_double_quotes_only_where_it_needs_them() {
        let mut names = Names(BTreeSet::new());
        names.collect(&json!([{"name": "page-views"}, {"name": "pages"}, {"name": "PAID"}]), true);
        assert_eq!(names.candidates("FROM pa").1, ["\"page-views\"", "pages", "paid"]);
    }
}
