//! Every distortion, and what a task does about it.

/// What a task does about a distortion that it cannot repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    /// It goes on, and counts it in a warning.
    Count,
    /// It stops before the write, which would destroy or disclose data.
    Stop,
    /// So does a connector of an earlier release, because the write would disclose masked data.
    AlwaysStop,
}

/// The policy for one distortion.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// Its name in [`ACCEPTED`](super::ACCEPTED) and in the reference.
    pub name: &'static str,
    /// What its warnings' keys start with. They are stored, and SQL reads `KIND SCHEMA.TABLE`.
    pub(super) key: &'static str,
    pub cause: &'static str,
    /// The repair that accepting the distortion turns off.
    pub repair: Option<&'static str>,
    pub response: Response,
    /// Whether a user can want the result, so that accepting it by name also ends the warning.
    pub may_be_intended: bool,
}

const COUNTED: Rule = Rule {
    name: "",
    key: "",
    cause: "",
    repair: None,
    response: Response::Count,
    may_be_intended: false,
};
const READ_AGAIN: Option<&str> = Some("The table is read again, unless its rows are messages");

/// Defines the enum and its table together, so that neither can lack an entry.
macro_rules! distortions {
    ($($variant:ident { $($field:ident: $value:expr,)* })*) => {
        /// A way in which a target can come to differ from its source, or to show what should be hidden.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Distortion {
            $($variant,)*
        }

        impl Distortion {
            pub const ALL: &'static [Distortion] = &[$(Distortion::$variant,)*];

            pub fn rule(self) -> Rule {
                match self {
                    $(Distortion::$variant => Rule { $($field: $value,)* ..COUNTED },)*
                }
            }
        }
    };
}

distortions! {
    ToastPlaceholder {
        name: "toast-placeholder",
        key: "placeholder:",
        cause: "A sink would replace a value with the placeholder for an unchanged TOAST value",
        response: Response::Stop,
    }
    RenamedMaskedColumn {
        name: "renamed-masked-column",
        key: "mask ",
        cause: "A masked, truncated or excluded column may have a name that no setting hides, and \
                the source cannot follow it there",
        response: Response::AlwaysStop,
    }
    UnmatchedMask {
        name: "unmatched-mask",
        key: "unmatched-mask ",
        cause: "A mask, truncation or exclusion has never matched a captured column",
        response: Response::AlwaysStop,
        may_be_intended: true,
    }
    MaskedKey {
        name: "masked-key",
        key: "masked-key ",
        cause: "The record key has a masked column in clear text",
        response: Response::AlwaysStop,
        may_be_intended: true,
    }
    ExcludedKey {
        name: "excluded-key",
        key: "excluded-key ",
        cause: "The record key has a column of `column.exclude.list` in clear text",
        response: Response::AlwaysStop,
        may_be_intended: true,
    }
    DeferrableKey {
        name: "deferrable-key",
        key: "deferrable ",
        cause: "PostgreSQL: a transaction removes a deferrable primary key that it has also \
                written, as `SET id = id + 1` does, so targets may lose a row",
        repair: READ_AGAIN,
        response: Response::Stop,
    }
    UnloggedKey {
        name: "unlogged-key",
        key: "unlogged-key ",
        cause: "PostgreSQL: the replica identity is an index without the key, so a delete has a \
                wrong key",
        repair: READ_AGAIN,
        response: Response::Stop,
    }
    Cascade {
        name: "cascade",
        key: "cascade ",
        cause: "MySQL, MariaDB: a foreign key with `CASCADE` or `SET NULL` may have changed \
                rows, which the binlog lacks",
        repair: READ_AGAIN,
    }
    SortingKey {
        name: "sorting-key",
        key: "key:",
        cause: "ClickHouse: the sorting or partition key has a column outside the record key, so \
                a change is inserted beside its row",
        response: Response::Stop,
    }
    UnchangedToast {
        name: "unchanged-toast",
        key: "toast ",
        cause: "PostgreSQL: an update is published with the placeholder for an unchanged TOAST \
                value, as with `converge.enabled=false`",
    }
    SkippedTruncate {
        name: "skipped-truncate",
        key: "truncate ",
        cause: "The settings skip a `TRUNCATE` that gets no deletes, so targets keep the rows",
    }
    UnloggedChange {
        name: "unlogged-change",
        key: "converge ",
        cause: "DDL or another row filter has changed a table's rows without events, and the \
                table is not read again",
    }
    NewSnapshot {
        name: "new-snapshot",
        key: "new snapshot",
        cause: "Where no table is read again, a new snapshot has no events for deleted rows",
    }
    MissingSnapshot {
        name: "missing-snapshot",
        key: "snapshot ",
        cause: "A signaled snapshot fails, or a table is captured without its existing rows",
    }
    InvalidSignal {
        name: "invalid-signal",
        key: "signal",
        cause: "An invalid signal is ignored",
    }
    DoubtfulFailover {
        name: "doubtful-failover",
        key: "failover",
        cause: "PostgreSQL: a failover that the settings trust may have lost changes, or the slot is ahead \
                of Debezium's offset",
    }
    LoggedStatement {
        name: "logged-statement",
        key: "statement",
        cause: "MySQL, MariaDB: a write is logged as a statement, so its changes through a \
                trigger or a view are missing",
        repair: READ_AGAIN,
    }
    SkippedEvents {
        name: "skipped-events",
        key: "unreadable",
        cause: "MySQL, MariaDB: a `handling.mode=warn` setting skips changes",
    }
    IgnoredDelete {
        name: "ignored-delete",
        key: "deletes:",
        cause: "JDBC, StarRocks: the sink ignores a delete, and its table keeps the row",
    }
    Rounding {
        name: "rounding",
        key: "rounding:",
        cause: "JDBC: a column rounds a number or a time",
    }
    DateRange {
        name: "date-range",
        key: "dates:",
        cause: "ClickHouse: a date out of range becomes the nearest one",
    }
    MissingColumn {
        name: "missing-column",
        key: "field:",
        cause: "ClickHouse: a field without a column is left out",
    }
    Projection {
        name: "projection",
        key: "projection:",
        cause: "Object stores: `schema.compatibility` projects a field away",
    }
    Rollover {
        name: "rollover",
        key: "rollover:",
        cause: "Elasticsearch, OpenSearch: an alias has rolled over, so updates and deletes miss \
                older documents",
    }
}
