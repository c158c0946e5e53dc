//! The state that the command topic describes, at one offset.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql::{Catalog, Host, Settings};

use super::{Action, Entry};

/// An immutable state. A statement looks at one from start to end.
#[derive(Clone)]
pub(crate) struct Snapshot {
    /// The offset after the last accepted record.
    pub(crate) version: i64,
    pub(crate) catalog: Catalog,
    /// The server's, with those of `ALTER SYSTEM`.
    pub(crate) settings: Settings,
    /// By name.
    pub(crate) sources: BTreeMap<Arc<str>, Arc<Origin>>,
    /// By ID.
    pub(crate) queries: BTreeMap<Arc<str>, Arc<Origin>>,
}

/// The command that made a source or a query what it is.
#[derive(Debug)]
pub(crate) struct Origin {
    /// The offset of the command that created it. `CREATE OR REPLACE` keeps it.
    pub(crate) created: i64,
    pub(crate) user: Option<String>,
    pub(crate) properties: BTreeMap<String, String>,
}

impl Snapshot {
    pub(crate) fn empty(settings: &Settings) -> Self {
        let (sources, queries) = (BTreeMap::new(), BTreeMap::new());
        Self {
            version: 0,
            catalog: Catalog::default(),
            settings: settings.clone(),
            sources,
            queries,
        }
    }

    /// Returns the state after the record at `offset`, with the message and the query of its
    /// command.
    pub(crate) fn after(
        &self,
        entry: &Entry,
        offset: i64,
        (defaults, host): (&Settings, &Host),
    ) -> Result<(Self, String, Option<String>), sql::Error> {
        let version = offset + 1;
        let Action::Statement(command) = &entry.action else {
            return Ok((
                Self { version, ..Self::empty(defaults) },
                "Cluster terminated".into(),
                None,
            ));
        };
        let mut catalog = self.catalog.clone();
        let applied = catalog.apply(command, host)?;
        let origin = |before: Option<(&Arc<Origin>, bool)>| match before {
            Some((origin, true)) => Arc::clone(origin),
            before => Arc::new(Origin {
                created: before.map_or(offset, |(origin, _)| origin.created),
                user: entry.user.clone(),
                properties: entry.properties.clone(),
            }),
        };
        let sources = catalog.sources().map(|source| {
            let before = self.sources.get(&*source.name).zip(self.catalog.source(&source.name));
            let before = before.map(|(origin, old)| (origin, Arc::ptr_eq(old, source)));
            (Arc::from(&*source.name), origin(before))
        });
        let queries = catalog.queries().map(|query| {
            let before = self.queries.get(&*query.id).zip(self.catalog.query(&query.id));
            let before = before.map(|(origin, old)| (origin, Arc::ptr_eq(old, query)));
            (Arc::from(&*query.id), origin(before))
        });
        let (sources, queries) = (sources.collect(), queries.collect());
        let settings = defaults.with(catalog.system_properties().clone())?;
        let next = Self { version, catalog, settings, sources, queries };
        Ok((next, applied.message, applied.query_id))
    }
}
