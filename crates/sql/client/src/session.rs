//! Runs statements one by one. As in ksqlDB, the client keeps the session's properties and
//! variables, and sends them with each request.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sql_syntax::{
    Position, Statement, StatementText, TokenKind, parse_statement, substitute, tokenize,
    tokenize_in,
};

use crate::{Error, Rows, Server, items};

/// The bounds of one request of [`Session::reject_ksql`], which stay below the server's.
const CHECKED_STATEMENTS_MAX: usize = 1_000;
const CHECKED_BYTES_MAX: usize = 512 << 10;

pub struct Session {
    pub server: Server,
    pub properties: BTreeMap<String, String>,
    pub variables: BTreeMap<String, String>,
    /// Makes any server of the cluster wait until it has applied this session's last command.
    pub sequence_number: Option<i64>,
    /// Whether statements are in PostgreSQL's dialect, instead of ksqlDB's language.
    pub is_postgres: bool,
}

/// What a statement gives.
pub enum Reply {
    /// Its results, which ksqlDB calls entities. Some statements have none.
    Entities(Vec<Value>),
    Rows(Box<Rows>),
    /// RUN SCRIPT, which is the caller's to run, with the script's path.
    Script(String),
}

impl Session {
    pub fn new(server: Server) -> Self {
        Session {
            server,
            properties: BTreeMap::new(),
            variables: BTreeMap::new(),
            sequence_number: None,
            is_postgres: false,
        }
    }

    /// Checks that no statement is meant in ksqlDB's language. It runs none.
    ///
    /// # Errors
    /// [`Error::Ksql`], or the request fails.
    pub async fn reject_ksql(&mut self, statements: &[StatementText<'_>]) -> Result<(), Error> {
        let mut rest = statements.to_vec();
        // Only a long list of rows is larger, which ksqlDB's language lacks.
        rest.retain(|it| it.text.len() <= CHECKED_BYTES_MAX);
        while !rest.is_empty() {
            let mut bytes = 0;
            let fits = |it: &&StatementText<'_>| {
                bytes += it.text.len();
                bytes <= CHECKED_BYTES_MAX
            };
            let count = rest.iter().take(CHECKED_STATEMENTS_MAX).take_while(fits).count();
            let batch = Vec::from_iter(rest.drain(..count));
            let mut texts = Vec::new();
            for StatementText { text, .. } in &batch {
                // A value that is not valid fails the statement when it runs.
                texts.push(self.substitute(text).unwrap_or_else(|_| (*text).to_owned()));
            }
            let found = self.server.call("/find-ksql", Some(&json!({"statements": texts}))).await?;
            if let Some(statement) = found["index"].as_u64().and_then(|at| batch.get(at as usize)) {
                let reason = found["reason"].as_str().unwrap_or_default().to_owned();
                return Err(Error::Ksql { line: statement.position.line, reason });
            }
        }
        Ok(())
    }

    /// Replaces the variables in a statement.
    ///
    /// # Errors
    /// A value would add tokens to the statement.
    pub fn substitute(&self, text: &str) -> Result<String, Error> {
        // In standard SQL, `$${` begins a dollar-quoted string, and is no escape.
        let lower = text.to_ascii_lowercase();
        let is_used =
            |name: &String| lower.contains(&format!("${{{}}}", name.to_ascii_lowercase()));
        if self.is_postgres && !self.variables.keys().any(is_used) {
            return Ok(text.to_owned());
        }
        let variable = |name: &str| {
            let found = self.variables.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.as_str())
        };
        substitute(text, &variable).map_err(|error| Error::Rejected(error.to_string()))
    }

    /// Runs a statement, whose semicolon is optional.
    ///
    /// # Errors
    /// The server cannot be reached, or the statement fails.
    pub async fn run(&mut self, statement: StatementText<'_>) -> Result<Reply, Error> {
        let first = self.first_word(statement.text);
        let mut request = self.request(statement);
        // These two exist only in ksqlDB's language, and serve both.
        if self.is_postgres && !matches!(first.as_deref(), Some("SET" | "PRINT")) {
            request["dialect"] = "postgres".into();
        }
        match first.as_deref().unwrap_or_default() {
            word if word == "RUN" || self.is_local(statement.text) => {
                self.run_locally(statement, &request).await
            }
            word if sql_syntax::is_query(statement.text) => {
                let response = self.server.stream("/query", Some(&request)).await?;
                Ok(Reply::Rows(Box::new(Rows::new(
                    response,
                    self.server.address(),
                    word == "PRINT",
                ))))
            }
            _ => {
                let entities: Vec<_> =
                    items(&self.server.call("/ksql", Some(&request)).await?).cloned().collect();
                let numbers =
                    entities.iter().filter_map(|entity| entity["commandSequenceNumber"].as_i64());
                self.sequence_number =
                    self.sequence_number.max(numbers.filter(|number| *number >= 0).max());
                Ok(Reply::Entities(entities))
            }
        }
    }

    /// In upper case.
    fn first_word(&self, text: &str) -> Option<String> {
        let first = tokenize(text).next().map(|token| token.text.to_ascii_uppercase());
        // ksqlDB's SET has its name in a string. PostgreSQL's is the server's to answer.
        let is_named = tokenize(text).nth(1).is_some_and(|it| it.kind == TokenKind::Word);
        first.filter(|word| !(self.is_postgres && is_named && word == "SET"))
    }

    /// Whether a statement changes only what the client keeps.
    pub fn is_local(&self, text: &str) -> bool {
        let first = self.first_word(text);
        matches!(first.as_deref(), Some("SET" | "UNSET" | "DEFINE" | "UNDEFINE"))
    }

    async fn run_locally(
        &mut self,
        statement: StatementText<'_>,
        request: &Value,
    ) -> Result<Reply, Error> {
        let text = self.substitute(statement.text)?;
        let parsed = parse_statement(&text, statement.position, &|_| None);
        match parsed.map_err(|error| Error::Rejected(error.to_string()))? {
            Statement::Set { name, value } => {
                // The server rejects an unknown name or a wrong value now, not with every later statement.
                self.server.call("/ksql", Some(request)).await?;
                self.properties.insert(name, value);
            }
            Statement::Unset { name } => drop(self.properties.remove(&name)),
            Statement::Define { name, value } => {
                self.variables.retain(|known, _| !known.eq_ignore_ascii_case(&name));
                self.variables.insert(name, value);
            }
            Statement::Undefine { name } => {
                self.variables.retain(|known, _| !known.eq_ignore_ascii_case(&name))
            }
            Statement::RunScript(path) => return Ok(Reply::Script(path)),
            _ => {}
        }
        Ok(Reply::Entities(Vec::new()))
    }

    /// Keeps the statement at its place in the script, so that errors name the script's line.
    fn request(&self, StatementText { text, position }: StatementText<'_>) -> Value {
        let Position { line, column } = position;
        let indent = "\n".repeat(line as usize - 1) + &" ".repeat(column as usize - 1);
        // The last statement of a script may end in a comment instead of a semicolon.
        let last = tokenize_in(text, position, self.is_postgres).last();
        let text = last.map_or(text, |last| &text[..last.offset + last.text.len()]);
        let end = if last.is_some_and(|last| last.is(";")) { "" } else { ";" };
        json!({
            "ksql": format!("{indent}{text}{end}"),
            "streamsProperties": self.properties,
            "sessionVariables": self.variables,
            "commandSequenceNumber": self.sequence_number,
        })
    }
}
