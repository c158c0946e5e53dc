//! Finds the fields that a later version of a schema has dropped.
//!
//! A record with an earlier schema may lack a field too, which is then NULL. A registry gives each
//! new schema a higher ID, so that tells the two apart, unless another subject had the schema first.

use connector::{Kind, Schema};
use schema::framing::SchemaId;

use super::find_name;
use super::json_read::Target;
use super::lineage::NEW_SCHEMA;
use crate::{Error, RegistrySchema, Result, Schemas};

/// The messages of a Protobuf schema that are compared.
const MESSAGES_MAX: usize = 256;

/// Fails if `new` follows the schema `known`, and lacks one of its fields that is wanted.
pub(super) fn check(
    new: &RegistrySchema,
    known: Option<i32>,
    schemas: &dyn Schemas,
    target: Target<'_>,
) -> Result<()> {
    let Some(known) = known.filter(|id| *id < new.id) else { return Ok(()) };
    let old = match schemas.by_id(SchemaId::Id(known)) {
        Ok(old) => records(&old),
        // It was deleted, which is not the fault of this record.
        Err(Error::Invalid(_)) => return Ok(()),
        Err(error) => return Err(error),
    };
    let is_wanted = |name: &str| target.find(name).is_some_and(|at| target.slot(at).is_some());
    for later in records(new) {
        // A topic can hold records of several types, which have other fields.
        let is_version =
            |it: &&Schema| simple_name(it) == simple_name(&later) || new.schema_type == "JSON";
        if let Some(path) = old.iter().find(is_version).and_then(|it| lost(it, &later, &is_wanted))
        {
            let message = format!("{NEW_SCHEMA}: field \"{path}\" was dropped or renamed");
            return Err(Error::Invalid(message));
        }
    }
    Ok(())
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

/// Returns the path of a field of `old` that `new` lacks. All parts of a wanted field are wanted.
fn lost(old: &Schema, new: &Schema, is_wanted: &dyn Fn(&str) -> bool) -> Option<String> {
    match (&old.kind, &new.kind) {
        (Kind::Array(old), Kind::Array(new)) | (Kind::Map(_, old), Kind::Map(_, new)) => {
            lost(old, new, &|_| true)
        }
        (Kind::Struct(old), Kind::Struct(new)) => {
            old.iter().filter(|it| is_wanted(&it.name)).find_map(|field| {
                let Some(at) = find_name(new.iter().map(|it| &*it.name), &field.name) else {
                    return Some(field.name.to_string());
                };
                let inner = lost(&field.schema, &new[at].schema, &|_| true)?;
                Some(format!("{}.{inner}", field.name))
            })
        }
        _ => None,
    }
}
