//! Why a statement or the shell fails.

use std::fmt::Display;

use crate::output::printable;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The arguments, a file or a command of the shell is wrong.
    #[error("{0}")]
    Usage(String),
    /// A statement of standard SQL has failed. The text is as psql would print it.
    #[error("{0}")]
    Statement(String),
    #[error(transparent)]
    Server(#[from] sql_client::Error),
    /// Whoever read the output, such as `head`, has enough.
    #[error("the output is closed")]
    OutputClosed,
}

impl Error {
    pub(crate) fn file(name: impl Display, error: &dyn Display) -> Self {
        Error::Usage(format!("cannot use {name}: {error}"))
    }

    pub(crate) fn report(&self) {
        self.to_string().lines().for_each(|line| eprintln!("{}", printable(line)));
        match self {
            Error::Server(sql_client::Error::Unauthorized) => {
                eprintln!("Use --user and --password, or --config.");
            }
            Error::Server(sql_client::Error::Ksql { .. }) => eprintln!(
                "Nothing has run. For ksqlDB's language, use --dialect ksql, or type dialect ksql."
            ),
            _ => {}
        }
    }
}
