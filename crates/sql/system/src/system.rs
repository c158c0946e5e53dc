//! The catalogs as one statement sees them.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use sql_binder::{Call, Dialect, Name, Resolver, Source};
use sql_scalar::{Result, Scalar};

use crate::model::Model;
use crate::{Objects, Session, catalogs, functions};

pub struct System {
    pub(crate) session: Session,
    objects: Box<dyn Fn() -> Objects + Send + Sync>,
    model: OnceLock<Model>,
    pub(crate) changed_settings: Mutex<Vec<(String, String, bool)>>,
    encryption: OnceLock<(String, String)>,
}

impl System {
    /// Calls `objects` at most once, and only if the statement needs them.
    pub fn new(session: Session, objects: Box<dyn Fn() -> Objects + Send + Sync>) -> Arc<System> {
        Arc::new(System {
            session,
            objects,
            model: OnceLock::new(),
            changed_settings: Mutex::default(),
            encryption: OnceLock::new(),
        })
    }

    /// Adds the catalogs and their functions to a resolver.
    pub fn resolver<'a>(self: &Arc<Self>, inner: &'a dyn Resolver) -> impl Resolver + use<'a> {
        WithCatalogs { system: Arc::clone(self), inner }
    }

    /// Returns the arguments of the calls of `set_config`: name, value, and whether it is local.
    pub fn take_settings(&self) -> Vec<(String, String, bool)> {
        std::mem::take(&mut self.changed_settings.lock())
    }

    /// Returns the encryption of a temporary table that the statement reads.
    pub fn encryption(&self) -> Option<&(String, String)> {
        self.encryption.get()
    }

    pub(crate) fn model(&self) -> &Model {
        self.model.get_or_init(|| Model::new(&self.session, (self.objects)()))
    }

    /// Returns a run-time parameter, as the statement has left it so far.
    pub fn setting(&self, name: &str) -> Option<String> {
        let changed = self.changed_settings.lock();
        let original = self.session.settings.iter().map(|(key, value)| (key, value));
        let mut all = changed.iter().map(|(key, value, _)| (key, value)).chain(original);
        all.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.clone())
    }
}

/// Returns false if a statement's own text cannot need [`Objects`], which may be slow to list.
pub fn may_read_objects(text: &str) -> bool {
    let text = text.to_ascii_lowercase().replace("pg_catalog", "");
    let marks = [
        "pg_",
        "information_schema",
        "regclass",
        "regnamespace",
        "regproc",
        "regrole",
        "_privilege",
        "_description",
        "u&\"",
    ];
    marks.iter().any(|mark| text.contains(mark))
}

/// Returns false if a statement's own text cannot need the columns or the keys of relations.
pub fn may_read_columns(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let marks = ["pg_attr", "column", "index", "constraint", "relnatts", "u&\""];
    marks.iter().any(|mark| text.contains(mark))
}

struct WithCatalogs<'a> {
    system: Arc<System>,
    inner: &'a dyn Resolver,
}

impl Resolver for WithCatalogs<'_> {
    fn relation(&self, name: &Name, dialect: Dialect) -> Result<Option<Source>> {
        let catalog = match (self.system.local_name(&name.0), dialect) {
            ([name], Dialect::Postgres) => catalogs::find(None, name),
            ([schema, name], Dialect::Postgres) => catalogs::find(Some(schema), name),
            ([schema, name], Dialect::Ksql) => {
                catalogs::find(Some(&schema.to_ascii_lowercase()), &name.to_ascii_lowercase())
            }
            _ => None,
        };
        let Some(catalog) = catalog else { return self.inner.relation(name, dialect) };
        let mut source = catalog.read(&self.system)?;
        if let (Source::Rows { columns, .. }, Dialect::Ksql) = (&mut source, dialect) {
            columns.iter_mut().for_each(|(name, _)| name.make_ascii_uppercase());
        }
        Ok(Some(source))
    }

    fn temporary(&self, name: &Name) -> Option<Source> {
        let table = self.system.session.temporary_table(&name.0)?;
        if let Some(encryption) = &table.encryption {
            self.system.encryption.get_or_init(|| encryption.clone());
        }
        Some(Source::Rows { columns: table.columns.clone(), rows: table.rows.clone() })
    }

    fn check_constants(&self, name: &str, args: &[Scalar]) -> Result<()> {
        self.inner.check_constants(name, args)
    }

    fn keeps_old_results(&self) -> bool {
        self.inner.keeps_old_results()
    }

    fn marks_collations(&self) -> bool {
        self.inner.marks_collations()
    }

    fn function(&self, name: &str, args: &[Scalar], dialect: Dialect) -> Result<Option<Call>> {
        match self.inner.function(name, args, dialect)? {
            None => Ok(functions::call(&self.system, name, args)?.map(Call::Scalar)),
            found => Ok(found),
        }
    }
}
