//! The state that the command topic describes, at one offset.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use security::Owner;
use sorting::CollectMap as _;
use sql::{Applied, Catalog, Host, Settings};

use super::{Action, Entry};
use crate::statements::Script;

/// An immutable state. A statement looks at one from start to end.
#[derive(Clone)]
pub(crate) struct Snapshot {
    /// How often the command topic was deleted since the server started.
    pub(crate) generation: u64,
    /// The offset after the last accepted record.
    pub(crate) version: i64,
    pub(crate) catalog: Catalog,
    /// The server's, with those of `ALTER SYSTEM`.
    pub(crate) settings: Settings,
    /// By name.
    pub(crate) sources: BTreeMap<Arc<str>, Arc<Origin>>,
    /// By name.
    pub(crate) types: BTreeMap<Arc<str>, Arc<Origin>>,
    /// By name.
    pub(crate) schemas: BTreeMap<Arc<str>, Arc<Origin>>,
    /// Those that are not materialized, by name.
    pub(crate) views: BTreeMap<Arc<str>, Arc<Origin>>,
    /// By ID.
    pub(crate) queries: BTreeMap<Arc<str>, Arc<Origin>>,
}

/// The command that made a source or a query what it is.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    /// The offset of the command that created it. `CREATE OR REPLACE` keeps it.
    pub(crate) created: i64,
    /// The time of that command.
    pub(crate) created_ms: i64,
    pub(crate) user: Option<Owner>,
    /// See [`Entry::address`].
    pub(crate) address: Option<IpAddr>,
    pub(crate) properties: BTreeMap<String, String>,
    pub(crate) script: Script,
    pub(crate) topic_ids: Option<super::TopicIds>,
}

impl Origin {
    fn hand_over(&mut self, entry: &Entry) {
        self.user = entry.owner();
        self.address = entry.address;
    }
}

impl Snapshot {
    pub(crate) fn empty(settings: &Settings) -> Self {
        let (sources, queries) = (BTreeMap::new(), BTreeMap::new());
        Self {
            generation: 0,
            types: BTreeMap::new(),
            schemas: BTreeMap::new(),
            views: BTreeMap::new(),
            version: 0,
            catalog: Catalog::default(),
            settings: settings.clone(),
            sources,
            queries,
        }
    }

    /// A rename changes no owner.
    fn renamed(&self, rename: &sql::Rename) -> Self {
        let mut next = self.clone();
        for origins in [&mut next.sources, &mut next.views] {
            if let Some(mut origin) = origins.remove(rename.from.as_str()) {
                Arc::make_mut(&mut origin).script.rename(rename);
                origins.insert(rename.to.as_str().into(), origin);
            }
        }
        next
    }

    /// Returns the state after the record at `offset`, and what its command did.
    pub(crate) fn after(
        &self,
        entry: &Entry,
        offset: i64,
        (defaults, host): (&Settings, &Host),
    ) -> Result<(Self, Applied), sql::Error> {
        let (version, generation) = (offset + 1, self.generation);
        let Action::Statement(command) = &entry.action else {
            let applied = Applied { message: "Cluster terminated".into(), ..Applied::default() };
            return Ok((Self { version, generation, ..Self::empty(defaults) }, applied));
        };
        let mut catalog = self.catalog.clone();
        let applied = catalog.apply(command, host)?;
        if let Some(rename) = &applied.rename {
            return Ok((Self { version, catalog, ..self.renamed(rename) }, applied));
        }
        let origin = |before: Option<(&Arc<Origin>, bool)>| match before {
            // A comment changes neither the owner nor the definition.
            Some((origin, is_same)) if is_same || entry.id.ends_with("/comment") => {
                Arc::clone(origin)
            }
            before => Arc::new(Origin {
                created: before.map_or(offset, |(origin, _)| origin.created),
                created_ms: before.map_or(entry.timestamp_ms, |(origin, _)| origin.created_ms),
                user: entry.owner(),
                address: entry.address,
                properties: entry.properties.clone(),
                script: Script::after(before.map(|it| &it.0.script), command),
                topic_ids: entry.topic_ids.clone(),
            }),
        };
        let sources = catalog.sources().map(|source| {
            let before = self.sources.get(&*source.name).zip(self.catalog.source(&source.name));
            let before = before.map(|(origin, old)| (origin, Arc::ptr_eq(old, source)));
            (Arc::from(&*source.name), origin(before))
        });
        let queries = catalog.queries().map(|query| {
            let before = self.queries.get(&*query.id).zip(self.catalog.query(&query.id));
            let before = before.map(|(origin, old)| (origin, old.is_same(query)));
            let mut origin = origin(before);
            if entry.hands_over.as_ref() == Some(&query.id) {
                Arc::make_mut(&mut origin).hand_over(entry);
            }
            (Arc::from(&*query.id), origin)
        });
        let kept = |known: &BTreeMap<Arc<str>, Arc<Origin>>, name: &str| {
            (Arc::<str>::from(name), origin(known.get(name).map(|it| (it, true))))
        };
        let types = catalog.types().map(|(name, _)| kept(&self.types, name));
        let schemas = catalog.schemas().keys().map(|name| kept(&self.schemas, name)).collect_map();
        let views = catalog.views().map(|view| {
            let before = self.views.get(&*view.name).zip(self.catalog.view(&view.name));
            (Arc::from(&*view.name), origin(before.map(|(it, old)| (it, Arc::ptr_eq(old, view)))))
        });
        let views = views.collect_map();
        let (sources, types, queries) = (sources.collect(), types.collect(), queries.collect());
        let settings = system_settings(defaults, &catalog);
        let next = Self {
            generation,
            version,
            catalog,
            settings,
            sources,
            types,
            schemas,
            views,
            queries,
        };
        Ok((next, applied))
    }
}

/// Applies the properties of `ALTER SYSTEM`.
fn system_settings(defaults: &Settings, catalog: &Catalog) -> Settings {
    let mut settings = defaults.clone();
    for property in catalog.system_properties().clone() {
        match settings.with([property]) {
            Ok(changed) => settings = changed,
            Err(error) => tracing::warn!("an ALTER SYSTEM has no effect on this server: {error}"),
        }
    }
    settings
}
