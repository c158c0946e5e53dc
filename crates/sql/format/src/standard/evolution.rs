//! Finds the fields that a later version of a schema has dropped.
//!
//! A record with an earlier version may lack a field too, which is then NULL. The two are told apart
//! by the relation's *own* version: the newest one of the subject among those with the most of its
//! fields. So nothing is stored, and a relation that declares both names of a renamed field reads both.

use connector::{Kind, Schema};
use schema::framing::SchemaId;
use sql_scalar::{Field, Type};

use super::find_name;
use super::lineage::NEW_SCHEMA;
use crate::registry::find_field;
use crate::{Error, RegistrySchema, Result, Schemas};

/// The messages of a Protobuf schema that are compared.
const MESSAGES_MAX: usize = 256;

/// The columns in the values of a relation, and the fields of those that are records.
#[derive(Default)]
pub struct RelationFields(Vec<Path>);

struct Path {
    names: Vec<String>,
    is_wanted: bool,
}

impl RelationFields {
    /// Adds a column. All parts of a wanted column are wanted.
    pub fn add(&mut self, column: &Field, is_wanted: bool) {
        self.add_below(&[], column, is_wanted);
    }

    fn add_below(&mut self, parent: &[String], field: &Field, is_wanted: bool) {
        let names = [parent, &[field.name.to_string()]].concat();
        self.0.push(Path { names: names.clone(), is_wanted });
        let mut ty = &field.ty;
        while let Type::Array(item) = ty {
            ty = item;
        }
        if let Type::Record(fields) = ty {
            fields.iter().for_each(|it| self.add_below(&names, it, is_wanted));
        }
    }

    /// Fails if a schema follows the relation's own version, and lacks a wanted field of that.
    ///
    /// # Errors
    /// A [schema change](super::is_schema_change), or an error of `schemas`.
    pub fn check(&self, topic: &str, id: SchemaId, schemas: &dyn Schemas) -> Result<()> {
        let schema = schemas.by_id(id)?;
        let wanted = || self.0.iter().filter(|it| it.is_wanted);
        let later = records(&schema);
        if later.iter().all(|record| wanted().all(|it| has(record, &it.names))) {
            return Ok(());
        }
        let versions = schemas.versions(topic, schema.id)?;
        let position = versions.iter().rposition(|it| it.id == schema.id);
        let Some((_, own)) = self.own_version(&versions).filter(|(at, _)| Some(*at) < position)
        else {
            return Ok(());
        };
        // A subject can have records of several types. A relation that has fields of more than one
        // expects NULL for the others, so only a record of the same name counts for it.
        let same_name = later.iter().find(|it| simple_name(it) == simple_name(&own));
        let may_be_renamed = self.count(&own) == self.0.len() || schema.schema_type == "JSON";
        let closest = || later.iter().max_by_key(|it| self.count(it)).filter(|_| may_be_renamed);
        let Some(new) = same_name.or_else(closest) else { return Ok(()) };
        match wanted().find(|it| has(&own, &it.names) && !has(new, &it.names)) {
            Some(lost) => Err(Error::Invalid(format!(
                "{NEW_SCHEMA}: field \"{}\" was dropped or renamed",
                lost.names.join(".")
            ))),
            None => Ok(()),
        }
    }

    /// Returns its position, and its record with the most fields of the relation.
    fn own_version(&self, versions: &[RegistrySchema]) -> Option<(usize, Schema)> {
        let mut best = None;
        let mut most = 0;
        for (at, version) in versions.iter().enumerate().rev() {
            for record in records(version) {
                let count = self.count(&record);
                if count > most {
                    most = count;
                    best = Some((at, record));
                }
            }
            if most == self.0.len() {
                break;
            }
        }
        best
    }

    fn count(&self, record: &Schema) -> usize {
        self.0.iter().filter(|it| has(record, &it.names)).count()
    }
}

/// A new version may move its record to another namespace.
fn simple_name(record: &Schema) -> Option<&str> {
    record.name.as_deref()?.rsplit('.').next()
}

fn records(schema: &RegistrySchema) -> Vec<Schema> {
    let count = if schema.is_protobuf() { MESSAGES_MAX } else { 1 };
    let record = |at: usize| {
        let message = if schema.is_protobuf() { vec![at] } else { Vec::new() };
        Some(Schema::clone(schema.payload(&message).ok()?.schema()))
    };
    (0..count).map_while(record).collect()
}

/// Whether a schema has a field. A part with another type counts, since its reader reports that.
fn has(schema: &Schema, names: &[String]) -> bool {
    let Some((name, rest)) = names.split_first() else { return true };
    match &schema.kind {
        Kind::Array(item) => has(item, names),
        Kind::Struct(fields) => find_name(fields.iter().map(|it| &*it.name), name)
            .or_else(|| find_field(fields, &name.to_uppercase()))
            .is_some_and(|at| has(&fields[at].schema, rest)),
        _ => true,
    }
}
