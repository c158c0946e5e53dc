//! The definitions of the catalogs, and their rows.

mod cluster;
mod empty;
mod information_schema;
mod relations;
mod types;

use std::fmt::Display;
use std::sync::{Arc, LazyLock};

pub(crate) use cluster::DATABASE_OID;
use sql_binder::Source;
use sql_scalar::{Env, Error, Result, Type, Value, from_text};

use crate::model::{INFORMATION_SCHEMA, PG_CATALOG, Schema};
use crate::{Column, Relation, RelationKind, System};

/// A catalog's name, OID, columns and rows.
///
/// A column is `name:type`. After it, `*` means that each row supplies the value, and `=text` gives
/// a constant. With neither, a boolean is false, an OID is 0, and anything else is NULL.
type Definition = (&'static str, u32, &'static str, fn(&System, &mut Rows));

/// The texts of the supplied columns.
#[derive(Default)]
struct Rows(Vec<Vec<String>>);

/// Stands for NULL in a row. No text of PostgreSQL's has this character.
const NULL: &str = "\0";

impl Rows {
    fn add(&mut self, row: &[&dyn Display]) {
        self.0.push(row.iter().map(ToString::to_string).collect());
    }
}

fn nullable(value: Option<impl Display>) -> String {
    value.map_or_else(|| NULL.to_owned(), |value| value.to_string())
}

pub(crate) struct Catalog {
    pub oid: u32,
    pub schema: Schema,
    pub relation: Arc<Relation>,
    /// For each column, its value unless the rows supply it.
    constants: Vec<Option<Value>>,
    rows: fn(&System, &mut Rows),
}

pub(crate) static ALL: LazyLock<Vec<Catalog>> = LazyLock::new(|| {
    let own = [relations::CATALOGS, types::CATALOGS, cluster::CATALOGS, empty::CATALOGS];
    let own = own.into_iter().flatten().map(|definition| Catalog::new(PG_CATALOG, definition));
    let standard = information_schema::CATALOGS
        .iter()
        .map(|definition| Catalog::new(INFORMATION_SCHEMA, definition));
    own.chain(standard).collect::<Result<_>>().expect("the definitions are valid")
});

pub(crate) fn find(schema: Option<&str>, name: &str) -> Option<&'static Catalog> {
    let schema = schema.or_else(|| name.starts_with("pg_").then_some(PG_CATALOG.name))?;
    ALL.iter().find(|catalog| catalog.schema.name == schema && catalog.relation.name == name)
}

/// Whether a name refers to a system catalog.
pub fn is_catalog(schema: Option<&str>, name: &str) -> bool {
    find(schema, name).is_some()
}

impl Catalog {
    fn new(schema: Schema, &(name, oid, list, rows): &Definition) -> Result<Catalog> {
        let (mut columns, mut constants) = (Vec::new(), Vec::new());
        for column in list.split_whitespace() {
            let (name, rest) = column.split_once(':').ok_or_else(|| Error::internal(column))?;
            let (ty, value) = rest.split_at(rest.find(['*', '=']).unwrap_or(rest.len()));
            let ty: Type = if ty.starts_with("char") {
                ty.replace("char", "\"char\"").parse()?
            } else {
                ty.parse()?
            };
            constants.push(match (value, &ty) {
                ("*", _) => None,
                ("", Type::Bool) => Some(Value::Boolean(false)),
                ("", Type::Oid | Type::Regproc) => Some(Value::Bigint(0)),
                ("", _) => Some(Value::Null),
                _ => Some(from_text(&value[1..], &ty, &Env::default())?),
            });
            columns.push(Column { name: name.to_owned(), ty, not_null: false, default: None });
        }
        let relation = Relation {
            name: name.to_owned(),
            // PostgreSQL's tables have fixed OIDs, which are below those of its views.
            kind: if oid < 12_000 { RelationKind::Table } else { RelationKind::View },
            columns,
            key: Vec::new(),
            owner: None,
            definition: None,
            checks: Vec::new(),
            comment: None,
            may_read: true,
            may_write: false,
        };
        Ok(Catalog { oid, schema, relation: Arc::new(relation), constants, rows })
    }

    pub(crate) fn read(&self, system: &System) -> Result<Source> {
        let (mut supplied, env) = (Rows::default(), Env::default());
        (self.rows)(system, &mut supplied);
        let rows =
            supplied.0.into_iter().map(|texts| self.row(&texts, &env)).collect::<Result<_>>()?;
        let columns =
            self.relation.columns.iter().map(|column| (column.name.clone(), column.ty.clone()));
        Ok(Source::Rows { columns: columns.collect(), rows })
    }

    fn row(&self, texts: &[String], env: &Env) -> Result<Vec<Value>> {
        debug_assert_eq!(
            texts.len(),
            self.constants.iter().filter(|constant| constant.is_none()).count(),
            "{}",
            self.relation.name
        );
        let mut texts = texts.iter();
        let mut supplied = |ty: &Type| match texts.next().filter(|text| *text != NULL) {
            None => Ok(Value::Null),
            // A topic's name may be longer than the 63 bytes of PostgreSQL's `name`.
            Some(text) if ty.is_string() => Ok(Value::string(text)),
            Some(text) => from_text(text, ty, env),
        };
        let columns = self.relation.columns.iter().zip(&self.constants);
        columns
            .map(|(column, constant)| constant.clone().map_or_else(|| supplied(&column.ty), Ok))
            .collect()
    }
}
