//! The users of the pool.

use std::fmt;

/// The part of the program that an account belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Service {
    Sql,
    Connect,
    Iceberg,
    Backup,
    Mirror,
    Rest,
    Amqp,
    Push,
    Registry,
    Console,
}

impl Service {
    /// All services, in the order of their declaration.
    pub const ALL: [Self; 10] = [
        Self::Sql,
        Self::Connect,
        Self::Iceberg,
        Self::Backup,
        Self::Mirror,
        Self::Rest,
        Self::Amqp,
        Self::Push,
        Self::Registry,
        Self::Console,
    ];

    /// Returns the service that runs the jobs of a kind, as their status names it.
    #[must_use]
    pub fn of_job_kind(kind: &str) -> Option<Self> {
        Some(match kind {
            "view" | "query" => Self::Sql,
            "source" | "sink" => Self::Connect,
            "table" => Self::Iceberg,
            "backup" => Self::Backup,
            "link" => Self::Mirror,
            "push" => Self::Push,
            _ => return None,
        })
    }

    /// Returns the name in metrics and reports.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Sql => "sql",
            Self::Connect => "connect",
            Self::Iceberg => "iceberg",
            Self::Backup => "backup",
            Self::Mirror => "mirror",
            Self::Rest => "rest",
            Self::Amqp => "amqp",
            Self::Push => "push",
            Self::Registry => "registry",
            Self::Console => "console",
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Sql => "SQL",
            Self::Connect => "Connect",
            Self::Iceberg => "Iceberg",
            Self::Backup => "backup",
            Self::Mirror => "mirroring",
            Self::Rest => "the REST Proxy",
            Self::Amqp => "AMQP",
            Self::Push => "push delivery",
            Self::Registry => "the Schema Registry",
            Self::Console => "the console",
        })
    }
}
