//! Converts between names and OIDs, for `regclass` and its kin.

use sql_scalar::{Catalog, Error, Result, Type, code, parse_ident, quote_ident};

use crate::model::{Class, PG_CATALOG, PUBLIC, SCHEMAS};
use crate::{System, catalogs};

/// The function by which drivers recognize an array type in `pg_type`.
pub(crate) const ARRAY_IN: u32 = 750;

impl Class {
    /// Whether the name alone refers to this relation.
    pub(crate) fn is_visible(&self) -> bool {
        self.schema == PG_CATALOG
            || (self.schema == PUBLIC && !catalogs::is_catalog(None, &self.name))
    }
}

impl System {
    /// Drops the database from a name of three parts.
    pub(crate) fn local_name<'a>(&self, parts: &'a [String]) -> &'a [String] {
        if parts.len() == 3 && parts[0] == self.session.database { &parts[1..] } else { parts }
    }

    fn class_named(&self, parts: &[String]) -> Option<u32> {
        let find = |is_wanted: &dyn Fn(&Class) -> bool| {
            let found = self.model().classes.values().filter(|class| is_wanted(class));
            found.min_by_key(|class| class.index_of).map(|class| class.oid)
        };
        let qualified = find(&|class| self.local_name(parts) == [class.schema.name, &class.name]);
        // The dots in a topic's name need no quotes.
        let whole = parts.join(".");
        qualified.or_else(|| find(&|class| class.name == whole && class.is_visible()))
    }

    fn routine_named(&self, parts: &[String]) -> Option<u32> {
        let is_named = |schema: &str, name: &str| parts == [name] || parts == [schema, name];
        if is_named(PG_CATALOG.name, "array_in") {
            return Some(ARRAY_IN);
        }
        self.model()
            .routines
            .iter()
            .find(|(_, routine)| is_named(PUBLIC.name, &routine.name))
            .map(|(oid, _)| *oid)
    }
}

impl Catalog for System {
    fn oid(&self, ty: &Type, name: &str) -> Result<u32> {
        let parts =
            parse_ident(name).map_err(|_| Error::new(code::INVALID_NAME, "invalid name syntax"))?;
        let name = parts.join(".");
        let (found, code, kind) = match ty {
            Type::Regclass => (self.class_named(&parts), code::UNDEFINED_TABLE, "relation"),
            Type::Regproc => (self.routine_named(&parts), code::UNDEFINED_FUNCTION, "function"),
            Type::Regrole => (self.model().role_named(&name), code::UNDEFINED_OBJECT, "role"),
            _ => (
                SCHEMAS.iter().find(|schema| schema.name == name).map(|schema| schema.oid),
                code::INVALID_SCHEMA_NAME,
                "schema",
            ),
        };
        found.ok_or_else(|| Error::new(code, format!("{kind} \"{name}\" does not exist")))
    }

    fn name(&self, ty: &Type, oid: u32) -> Option<String> {
        Some(match ty {
            Type::Regclass => match self.model().classes.get(&oid)? {
                class if class.is_visible() => quote_ident(&class.name),
                class => format!("{}.{}", class.schema.name, quote_ident(&class.name)),
            },
            Type::Regproc if oid == ARRAY_IN => "array_in".to_owned(),
            Type::Regproc => quote_ident(&self.model().routines.get(&oid)?.name),
            Type::Regrole => quote_ident(self.model().roles.get(&oid)?),
            _ => SCHEMAS.iter().find(|schema| schema.oid == oid)?.name.to_owned(),
        })
    }
}
