//! The names of users and their types.

use std::fmt;
use std::str::FromStr;

use wire::Str;

/// Who sends a request. ACLs and logs write it as `User:name`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Principal {
    /// `User`, unless the authentication says otherwise.
    pub kind: Str,
    /// The name that the sender has proven.
    pub name: Str,
}

impl Principal {
    /// A sender that has proven no name.
    pub const ANONYMOUS: Self = Self::user(Str::from_static("ANONYMOUS"));

    /// A user with this name.
    pub const fn user(name: Str) -> Self {
        Self { kind: Str::from_static("User"), name }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

/// A text that is not `type:name`. The message is Apache Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a string in format principalType:principalName but got {0}")]
pub struct InvalidPrincipal(pub String);

impl FromStr for Principal {
    type Err = InvalidPrincipal;

    fn from_str(text: &str) -> Result<Self, InvalidPrincipal> {
        let (kind, name) = text.split_once(':').ok_or_else(|| InvalidPrincipal(text.to_owned()))?;
        Ok(Self { kind: Str::copy_from(kind), name: Str::copy_from(name) })
    }
}
