//! Every distortion, and what a task does about it.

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
    /// The connector's own settings that ask for this loss.
    pub asked_by: Option<&'static str>,
    /// Whether it can happen unasked. It is then refused, unless the config accepts it by name.
    pub is_refused: bool,
    /// Whether a user can want the result, so that accepting it by name also ends the warning.
    pub may_be_intended: bool,
}

const REFUSED: Rule = Rule {
    name: "",
    key: "",
    cause: "",
    repair: None,
    asked_by: None,
    is_refused: true,
    may_be_intended: false,
};
const READ_AGAIN: Option<&str> = Some("The table is read again, unless its rows are messages");
const NO_CONVERGENCE: Option<&str> = Some("`converge.enabled=false`");
const NO_READ: Option<&str> =
    Some("`converge.enabled=false`, or settings by which rows are messages");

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
                    $(Distortion::$variant => Rule { $($field: $value,)* ..REFUSED },)*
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
    }
    RenamedMaskedColumn {
        name: "renamed-masked-column",
        key: "mask ",
        cause: "A masked, truncated or excluded column may have a name that no setting hides, and \
                the source cannot follow it there",
    }
    UnmatchedMask {
        name: "unmatched-mask",
        key: "unmatched-mask ",
        cause: "A mask, truncation or exclusion has never matched a captured column",
        may_be_intended: true,
    }
    MaskedKey {
        name: "masked-key",
        key: "masked-key ",
        cause: "The record key has a masked column in clear text",
        may_be_intended: true,
    }
    ExcludedKey {
        name: "excluded-key",
        key: "excluded-key ",
        cause: "The record key has a column of `column.exclude.list` in clear text",
        may_be_intended: true,
    }
    DeferrableKey {
        name: "deferrable-key",
        key: "deferrable ",
        cause: "PostgreSQL: a transaction removes a deferrable primary key that it has also \
                written, as `SET id = id + 1` does, so targets may lose a row",
        repair: READ_AGAIN,
    }
    UnloggedKey {
        name: "unlogged-key",
        key: "unlogged-key ",
        cause: "PostgreSQL: the replica identity is an index without the key, so a delete has a \
                wrong key",
        repair: READ_AGAIN,
    }
    Cascade {
        name: "cascade",
        key: "cascade ",
        cause: "MySQL, MariaDB: a foreign key with `CASCADE` or `SET NULL` may have changed \
                rows, which the binlog lacks",
        repair: READ_AGAIN,
        asked_by: NO_CONVERGENCE,
    }
    SortingKey {
        name: "sorting-key",
        key: "key:",
        cause: "ClickHouse: the sorting or partition key has a column outside the record key, so \
                a change is inserted beside its row",
    }
    UnchangedToast {
        name: "unchanged-toast",
        key: "toast ",
        cause: "PostgreSQL: an update lacks an unchanged TOAST value that cannot be selected, so \
                its event has a placeholder",
        asked_by: NO_CONVERGENCE,
    }
    UnloggedChange {
        name: "unlogged-change",
        key: "converge ",
        cause: "A table's rows have changed without events, and a read cannot make up for it: the \
                table has no key or its own `SELECT` statement, or transforms keep its removed \
                rows from being deleted",
        asked_by: NO_READ,
    }
    LoggedStatement {
        name: "logged-statement",
        key: "statement",
        cause: "MySQL, MariaDB: a write is logged as a statement, so its changes through a \
                trigger or a view are missing",
        repair: READ_AGAIN,
        asked_by: NO_CONVERGENCE,
    }
    SkippedTruncate {
        name: "skipped-truncate",
        key: "truncate ",
        cause: "A `TRUNCATE` has neither an event nor deletes, so targets keep the rows",
        asked_by: Some("`skipped.operations`, `converge.enabled=false`"),
        is_refused: false,
    }
    NewSnapshot {
        name: "new-snapshot",
        key: "new snapshot",
        cause: "A new snapshot has no events for deleted rows",
        asked_by: NO_READ,
        is_refused: false,
    }
    MissingSnapshot {
        name: "missing-snapshot",
        key: "snapshot ",
        cause: "A table is captured without its existing rows",
        asked_by: NO_READ,
        is_refused: false,
    }
    DoubtfulFailover {
        name: "doubtful-failover",
        key: "failover",
        cause: "PostgreSQL: a failover may have lost changes",
        asked_by: Some("`offset.mismatch.strategy`, `converge.enabled=false`"),
        is_refused: false,
    }
    SkippedEvents {
        name: "skipped-events",
        key: "unreadable",
        cause: "MySQL, MariaDB: changes that cannot be read are skipped",
        asked_by: Some("a `handling.mode` of `warn`"),
        is_refused: false,
    }
    Rounding {
        name: "rounding",
        key: "rounding:",
        cause: "JDBC, ClickHouse, Cassandra: a column would round a number or a time",
    }
    DateRange {
        name: "date-range",
        key: "dates:",
        cause: "JDBC: an infinite date would become the nearest one that MySQL has",
    }
    Projection {
        name: "projection",
        key: "projection:",
        cause: "Object stores: a record is projected to a version that lacks one of its fields",
        asked_by: Some("`schema.compatibility`"),
        is_refused: false,
    }
    Rollover {
        name: "rollover",
        key: "rollover:",
        cause: "Elasticsearch, OpenSearch: an alias has rolled over, so updates and deletes miss \
                older documents",
    }
}
