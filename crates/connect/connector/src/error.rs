//! What can go wrong in a connector.

use crate::SettingError;

/// Named by what the runtime does next. The texts are shown to people in the status of a task:
/// they say what is wrong and what to do, and never contain a secret.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// A setting is wrong; the task fails until it is changed.
    #[error(transparent)]
    Setting(#[from] SettingError),
    /// The other side is away or busy: the runtime calls again later, with the same records.
    #[error("{0}")]
    Retry(String),
    /// The task cannot go on by itself.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// Stops a sink that ran before deletes applied by default, at its first delete. The arguments are
    /// the two answers, each as `setting=value`.
    pub fn undecided_delete(applying: &str, ignoring: &str) -> Self {
        Error::Failed(format!(
            "a record asks for a delete, and this sink applied none before the upgrade; set \
             {applying} to apply deletes from now on, or {ignoring} to keep deleted data"
        ))
    }
}
