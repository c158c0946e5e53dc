//! Write commands: their encoding, retryable writes, and which errors blame a record.

use bson::raw::CStr;
use bson::{Bson, Document, RawArrayBuf, RawBsonRef, RawDocumentBuf, cstr, doc};
use connector::Refused;
use mongodb::ClientSession;

use super::document::fits_depth;
use super::model::Model;
use crate::capture::Namespace;
use crate::connection::{Connection, Deployment};
use crate::error::Error;
use crate::json::DEPTH_MAX;

/// The largest document. A command may be 16 KiB larger, which is room for its other fields.
pub(super) const BYTES_MAX: usize = 16 << 20;
/// Room for the filter and the options beside a document of the largest size.
const STATEMENT_OVERHEAD: usize = 8 << 10;

/// Write errors that the document itself causes.
const RECORD_ERRORS: &[i32] = &[
    2,      // BadValue
    9,      // FailedToParse
    14,     // TypeMismatch
    15,     // Overflow
    28,     // PathNotViable
    40,     // ConflictingUpdateOperators
    52,     // DollarPrefixedFieldName
    53,     // InvalidIdField
    54,     // NotSingleValueField
    55,     // InvalidDBRef
    56,     // EmptyFieldName
    57,     // DottedFieldName
    61,     // ShardKeyNotFound
    66,     // ImmutableField
    121,    // DocumentValidationFailure
    171,    // CannotIndexParallelArrays
    10_334, // BSONObjectTooLarge
    11_000, // DuplicateKey
    16_746, // an ambiguous field name in an indexed array
    16_755, // an invalid geometry in a geospatial index
    16_766, // an array in a hashed index
    17_261, // a language that is not a string, in a text index
    17_262, // an unknown language in a text index
    17_280, // KeyTooLong
    17_419, // too large after the update
    17_420, // too large to upsert
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Insert,
    Update,
    Delete,
}

/// One element of a write command.
#[derive(Debug)]
pub(super) struct Statement {
    pub(super) verb: Verb,
    pub(super) body: RawDocumentBuf,
}

/// The first statement that the server rejected; those before it are written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Rejection {
    pub(super) index: usize,
    pub(super) reason: String,
}

pub(super) struct Writer {
    pub(super) connection: Connection,
    session: Option<ClientSession>,
    /// Changes only after a reply, so that the server recognizes a repeated command and does not
    /// apply it twice. The driver does this only for its typed operations.
    transaction_number: i64,
}

impl Statement {
    pub(super) fn new(model: Model) -> Result<Self, Refused> {
        let is_operator = |name: &&String| {
            name.starts_with('$') && !["$ref", "$id", "$db"].contains(&name.as_str())
        };
        let names = match &model {
            Model::Replace { filter, document } => {
                filter.keys().chain(document.keys()).find(is_operator)
            }
            Model::Update { filter, .. } | Model::Delete(filter) => filter.keys().find(is_operator),
            Model::Insert(_) => None,
        };
        if let Some(name) = names {
            return Err(Refused(format!("the field name {name} would be taken for an operator")));
        }
        let (verb, body) = match model {
            Model::Insert(document) => (Verb::Insert, document),
            Model::Replace { filter, document } => (Verb::Update, update(filter, document, true)),
            Model::Update { filter, update: operators, upsert } => {
                (Verb::Update, update(filter, operators, upsert))
            }
            Model::Delete(filter) => (Verb::Delete, doc! { "q": filter, "limit": 1 }),
        };
        let body = RawDocumentBuf::try_from(body).map_err(|error| Refused(error.to_string()))?;
        // The server would reject the whole command for these.
        if body.as_bytes().len() > BYTES_MAX + STATEMENT_OVERHEAD {
            return Err(Refused("the document exceeds MongoDB's limit of 16 MiB".to_owned()));
        }
        if !fits_depth(RawBsonRef::Document(&body), DEPTH_MAX + 2) {
            return Err(Refused(format!("the document has more than {DEPTH_MAX} levels")));
        }
        Ok(Statement { verb, body })
    }
}

/// Unlike `doc!`, this moves the documents instead of copying them.
fn update(filter: Document, change: Document, upsert: bool) -> Document {
    let fields =
        [("q", Bson::Document(filter)), ("u", Bson::Document(change)), ("upsert", upsert.into())];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

impl Verb {
    /// The names of the command and of its array.
    fn names(self) -> (&'static CStr, &'static CStr) {
        match self {
            Verb::Insert => (cstr!("insert"), cstr!("documents")),
            Verb::Update => (cstr!("update"), cstr!("updates")),
            Verb::Delete => (cstr!("delete"), cstr!("deletes")),
        }
    }
}

impl Writer {
    pub(super) fn new(connection: Connection) -> Self {
        Writer { connection, session: None, transaction_number: 1 }
    }

    /// The next command is not a repetition of the last.
    pub(super) fn begin_command(&mut self) {
        self.transaction_number += 1;
    }

    /// Sends statements of one verb as an ordered command. After an error, the next call must have
    /// the same statements, or follow [`Writer::begin_command`].
    pub(super) async fn write(
        &mut self,
        namespace: &Namespace,
        verb: Verb,
        statements: RawArrayBuf,
    ) -> Result<Option<Rejection>, Error> {
        let deployment = self.connection.get().await?;
        let (name, array) = verb.names();
        let mut command = RawDocumentBuf::new();
        command.append(name, namespace.collection.as_str());
        command.append(array, statements);
        let result = self.send(&deployment, &namespace.database, command).await;
        let result = result.and_then(|reply| rejection(&reply));
        match &result {
            Ok(_) => self.begin_command(),
            Err(_) if self.connection.unpin().await => self.session = None,
            Err(_) => {}
        }
        result
    }

    async fn send(
        &mut self,
        deployment: &Deployment,
        database: &str,
        mut command: RawDocumentBuf,
    ) -> Result<Document, Error> {
        // The database `local` is not replicated, and has no retryable writes.
        if deployment.has_retryable_writes && database != "local" {
            command.append(cstr!("txnNumber"), self.transaction_number);
            if self.session.is_none() {
                self.session = Some(deployment.session().await?);
            }
        }
        deployment.write(database, command, self.session.as_mut()).await
    }
}

fn rejection(reply: &Document) -> Result<Option<Rejection>, Error> {
    let error = |error: &Document| {
        Error::server(
            error.get_i32("code").unwrap_or_default(),
            error.get_str("errmsg").unwrap_or_default(),
        )
    };
    // The documents are written but may not be durable, which is no record's fault.
    if let Ok(concern) = reply.get_document("writeConcernError") {
        return Err(error(concern));
    }
    let first =
        reply.get_array("writeErrors").ok().and_then(|errors| errors.first()?.as_document());
    let Some(first) = first else { return Ok(None) };
    let index = first.get_i32("index").ok().and_then(|index| usize::try_from(index).ok());
    match (error(first), index) {
        (error @ Error::Server { code, .. }, Some(index)) if RECORD_ERRORS.contains(&code) => {
            Ok(Some(Rejection { index, reason: error.to_string() }))
        }
        (error, _) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_record_errors_blame_a_record() {
        let write_error =
            |code| doc! { "writeErrors": [{ "index": 2, "code": code, "errmsg": "x" }] };
        let blamed = Rejection { index: 2, reason: "MongoDB error 11000: x".to_owned() };
        assert_eq!(rejection(&write_error(11_000)), Ok(Some(blamed)));
        // OutOfDiskSpace, and NotWritablePrimary
        assert!(!rejection(&write_error(14_031)).expect_err("no record's fault").is_retriable());
        assert!(rejection(&write_error(10_107)).expect_err("no record's fault").is_retriable());
        let concern = |code| rejection(&doc! { "n": 8, "writeConcernError": { "code": code } });
        assert!(!concern(100).expect_err("unsatisfiable").is_retriable());
        assert!(concern(64).expect_err("timed out").is_retriable());
    }

    #[test]
    fn a_replacement_cannot_smuggle_operators() {
        let document = doc! { "$set": { "a": 1 } };
        assert!(
            Statement::new(Model::Replace { filter: doc! { "a": { "$eq": 1 } }, document })
                .is_err()
        );
        assert!(Statement::new(Model::Delete(doc! { "$where": { "$eq": "true" } })).is_err());
    }
}
