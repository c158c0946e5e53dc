//! Runs several statements of standard SQL as one transaction, in one request.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sql_syntax::{StatementText, tokenize};

use crate::{Error, Event, Row, Session, items};

/// What a statement gives.
#[derive(Serialize)]
#[serde(untagged)]
pub enum Output {
    Entity { result: Value },
    Event(Event),
}

pub struct Outcome {
    /// Of the statements that have ended for good.
    pub outputs: Vec<Output>,
    /// How many statements those are.
    pub ended: usize,
    pub failure: Option<Failure>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// Of the statement; `None` for the commit at the end.
    pub index: Option<usize>,
    pub message: String,
    /// As of HTTP.
    pub status: u16,
    /// Whether the statements that have not ended are known to have no effect.
    pub is_rolled_back: bool,
}

#[derive(Deserialize)]
struct Response {
    entities: Vec<Value>,
    error: Option<Failure>,
}

/// The rows of a query are JSON in strings, so that numbers keep their digits.
fn add_outputs(entity: Value, outputs: &mut Vec<Output>) -> serde_json::Result<()> {
    if entity["@type"] != "query" {
        outputs.extend((!entity.is_null()).then_some(Output::Entity { result: entity }));
        return Ok(());
    }
    let texts = |name: &str| items(&entity[name]).filter_map(Value::as_str);
    let mut events = vec![Event::Columns(texts("columns").map(str::to_owned).collect())];
    events.extend(texts("warnings").map(|it| Event::Warning(it.to_owned())));
    for row in texts("rows") {
        events.push(Event::Row(Row { columns: serde_json::from_str(row)?, tombstone: false }));
    }
    events.push(Event::Message("Query Completed".to_owned()));
    outputs.extend(events.into_iter().map(Output::Event));
    Ok(())
}

impl Session {
    /// Runs statements as PostgreSQL runs those of one message.
    ///
    /// # Errors
    /// The server cannot be reached, or rejects the request as a whole.
    pub async fn run_transaction(
        &mut self,
        statements: &[StatementText<'_>],
    ) -> Result<Outcome, Error> {
        let properties = self.properties.clone();
        let mut texts = Vec::new();
        for statement in statements {
            let first = tokenize(statement.text).next();
            let is_variable = first.is_some_and(|it| it.is("DEFINE") || it.is("UNDEFINE"));
            // It keeps its place, since a failure names its statement by that.
            texts.push(if is_variable { String::new() } else { self.substitute(statement.text)? });
            // The server applies a property at its place, and later requests need it too.
            if self.is_local(statement.text) {
                self.run(*statement).await?;
            }
        }
        let request = json!({
            "statements": texts,
            "streamsProperties": properties,
            "commandSequenceNumber": self.sequence_number,
        });
        let response = self.server.call("/transaction", Some(&request)).await?;
        let invalid = |_| Error::NotSqlServer(self.server.address());
        let Response { entities, error } = serde_json::from_value(response).map_err(invalid)?;
        let mut outcome = Outcome { outputs: Vec::new(), ended: entities.len(), failure: error };
        for entity in entities {
            add_outputs(entity, &mut outcome.outputs).map_err(invalid)?;
        }
        Ok(outcome)
    }
}
