//! The errors of the REST API, with ksqlDB's codes.

use serde_json::{Value as Json, json};
use wire::ErrorCode;

/// ksqlDB's error codes. The first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    BadRequest = 40000,
    BadStatement = 40001,
    QueryEndpoint = 40002,
    TooManyPushQueries = 40003,
    Unauthorized = 40100,
    Forbidden = 40300,
    KafkaAccess = 40301,
    NotFound = 40400,
    MethodNotAllowed = 40500,
    NotAcceptable = 40600,
    RequestTimeout = 40800,
    TooLarge = 41300,
    AssertionFailed = 41700,
    NoRegistry = 42801,
    TooManyRequests = 42900,
    Server = 50000,
    CatchUpTimeout = 50301,
    NotReady = 50302,
    ShuttingDown = 50303,
}

impl Code {
    pub(crate) fn status(self) -> u16 {
        self as u16 / 100
    }
}

/// Why a request or a statement failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ApiError {
    pub(crate) code: Code,
    pub(crate) message: String,
    /// The statement that failed.
    pub(crate) statement: Option<String>,
    /// The results of the request's statements that ran before it.
    pub(crate) entities: Vec<Json>,
    /// The same with its SQLSTATE, for an error of standard SQL.
    pub(crate) sql: Option<sql_scalar::Error>,
    pub(crate) cause: Option<Cause>,
}

/// A cause that a caller explains further.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The user may not describe a topic that the statement names.
    HiddenTopic,
}

pub(crate) type Result<T, E = ApiError> = std::result::Result<T, E>;

impl ApiError {
    pub(crate) fn new(code: Code, message: impl ToString) -> Self {
        Self {
            code,
            message: message.to_string(),
            statement: None,
            entities: Vec::new(),
            sql: None,
            cause: None,
        }
    }

    pub(crate) fn request(message: impl ToString) -> Self {
        Self::new(Code::BadRequest, message)
    }

    pub(crate) fn statement(message: impl ToString) -> Self {
        Self::new(Code::BadStatement, message)
    }

    pub(crate) fn server(message: impl ToString) -> Self {
        Self::new(Code::Server, message)
    }

    pub(crate) fn hidden_topic(topic: &str) -> Self {
        let message = format!("Authorization denied to Describe on topic(s): [{topic}]");
        Self { cause: Some(Cause::HiddenTopic), ..Self::new(Code::KafkaAccess, message) }
    }

    pub(crate) fn in_statement(mut self, text: &str) -> Self {
        self.statement.get_or_insert_with(|| text.to_owned());
        self
    }

    /// Puts what was attempted before the message.
    pub(crate) fn context(mut self, attempt: &str) -> Self {
        self.message = format!("{attempt}: {}", self.message);
        if let Some(error) = &mut self.sql {
            error.message = format!("{attempt}: {}", error.message);
        }
        self
    }

    pub(crate) fn into_sql(self) -> sql_scalar::Error {
        let state = match self.code {
            Code::Unauthorized => "28P01",
            Code::Forbidden | Code::KafkaAccess => "42501",
            Code::TooManyPushQueries | Code::TooManyRequests => "53400",
            Code::ShuttingDown => "57P01",
            code if code.status() < 500 => "42000",
            _ => "58000",
        };
        self.sql.unwrap_or_else(|| sql_scalar::Error::new(state, self.message))
    }

    pub(crate) fn to_json(&self) -> Json {
        let (code, message) = (self.code as u16, &self.message);
        match &self.statement {
            None => json!({"@type": "generic_error", "error_code": code, "message": message}),
            Some(statement) => json!({
                "@type": "statement_error",
                "error_code": code,
                "message": message,
                "statementText": statement,
                "entities": self.entities,
            }),
        }
    }
}

impl From<client_core::Error> for ApiError {
    fn from(error: client_core::Error) -> Self {
        use ErrorCode as E;
        let code = match &error {
            client_core::Error::Refused { code, .. } => match code {
                E::TopicAuthorizationFailed
                | E::GroupAuthorizationFailed
                | E::ClusterAuthorizationFailed => Code::KafkaAccess,
                E::SaslAuthenticationFailed => Code::Unauthorized,
                E::InvalidTopicException
                | E::InvalidPartitions
                | E::InvalidReplicationFactor
                | E::InvalidConfig
                | E::InvalidRecord
                | E::InvalidTimestamp
                | E::MessageTooLarge
                | E::PolicyViolation => Code::BadStatement,
                _ => Code::Server,
            },
            client_core::Error::RecordTooLarge { .. } => Code::BadStatement,
            _ => Code::Server,
        };
        Self::new(code, error)
    }
}

impl From<schema_client::RequestError> for ApiError {
    fn from(error: schema_client::RequestError) -> Self {
        let code = match error.status() {
            Some(401 | 403) => Code::KafkaAccess,
            Some(400..500) => Code::BadStatement,
            _ => Code::Server,
        };
        Self::new(code, format!("Schema Registry: {error}"))
    }
}

impl From<sql::Error> for ApiError {
    fn from(error: sql::Error) -> Self {
        match error {
            sql::Error::Sql(error) => error.into(),
            sql::Error::NoRegistry(_) => Self::new(Code::NoRegistry, error),
            _ => Self::statement(error),
        }
    }
}

impl From<sql_scalar::Error> for ApiError {
    fn from(error: sql_scalar::Error) -> Self {
        let code = match error.code.get(..2) {
            _ if error.code == "42501" => Code::KafkaAccess,
            Some("08" | "40" | "58" | "XX") => Code::Server,
            _ => Code::BadStatement,
        };
        let lines = [Some(&error.message), error.detail.as_ref(), error.hint.as_ref()];
        let message = lines.into_iter().flatten().cloned().collect::<Vec<_>>().join("\n");
        Self { sql: Some(error), ..Self::new(code, message) }
    }
}

impl From<budget::Exhausted> for ApiError {
    fn from(cause: budget::Exhausted) -> Self {
        sql_scalar::Error::from(cause).into()
    }
}

impl From<sql_syntax::SyntaxError> for ApiError {
    fn from(error: sql_syntax::SyntaxError) -> Self {
        Self::statement(error)
    }
}

impl From<web::BodyError> for ApiError {
    fn from(error: web::BodyError) -> Self {
        let code = match error {
            web::BodyError::Memory(_) if error.status() == 503 => Code::NotReady,
            web::BodyError::TooLarge(_) | web::BodyError::Memory(_) => Code::TooLarge,
            web::BodyError::TooSlow(_) => Code::RequestTimeout,
            web::BodyError::Broken(_) => Code::BadRequest,
        };
        Self::new(code, error)
    }
}

/// Why a server does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("invalid value '{value}' for {name}: {reason}")]
    Setting { name: String, value: String, reason: String },
    #[error("{0}")]
    Invalid(String),
}
