//! `has_*_privilege`, for the session's user.

use sql_scalar::{Catalog, Datum, Error, Result, Type, Value, code};

use super::objects::{class, resolve};
use super::{Definition, boolean};
use crate::System;
use crate::catalogs::DATABASE_OID;
use crate::model::PUBLIC;

const SIGNATURES: &[&str] = &[
    "(text, text) -> bool",
    "(oid, text) -> bool",
    "(name, text, text) -> bool",
    "(name, oid, text) -> bool",
    "(oid, text, text) -> bool",
    "(oid, oid, text) -> bool",
];

pub(super) const FUNCTIONS: &[Definition] = &[
    ("has_table_privilege has_any_column_privilege", SIGNATURES, on_table),
    ("has_schema_privilege", SIGNATURES, on_schema),
    ("has_database_privilege", SIGNATURES, on_database),
];

/// Returns the object and the list of privileges.
fn own<'a>(system: &System, args: &'a [Value]) -> Result<(&'a Value, &'a str)> {
    let is_own = |user: &Value| match user.as_str() {
        Some(name) => name == system.session.user,
        None => user.int() == i64::from(system.model().user),
    };
    match args {
        [object, list] => Ok((object, list.text())),
        [user, object, list] if is_own(user) => Ok((object, list.text())),
        _ => Err(Error::unsupported("asking for the privileges of another user")),
    }
}

/// Whether any privilege of the list is held. None is held with the grant option.
fn any_of(list: &str, known: &[(&str, bool)]) -> Result<bool> {
    list.to_ascii_lowercase().split(',').map(str::trim).try_fold(false, |any, wanted| {
        let plain = wanted.trim_end_matches(" with grant option");
        match known.iter().find(|(names, _)| names.split(' ').any(|name| name == plain)) {
            Some((_, is_held)) => Ok(any || (*is_held && plain == wanted)),
            None => {
                Err(Error::invalid_parameter(format!("unrecognized privilege type: \"{wanted}\"")))
            }
        }
    })
}

fn on_table(system: &System, args: &[Value]) -> Result<Value> {
    let (table, list) = own(system, args)?;
    let Some(table) = class(system, table)? else { return Ok(Value::Null) };
    let known = [
        ("select", table.relation.may_read),
        ("insert update delete truncate", table.relation.may_write),
        ("references trigger rule", false),
    ];
    any_of(list, &known).map(Value::Boolean)
}

/// Anyone may try to create a relation: the ACLs of its topic decide.
fn on_schema(system: &System, args: &[Value]) -> Result<Value> {
    let (schema, list) = own(system, args)?;
    let oid = resolve(system, &Type::Regnamespace, schema)?;
    let is_held = any_of(list, &[("usage", true), ("create", oid == PUBLIC.oid)])?;
    Ok(boolean(system.name(&Type::Regnamespace, oid).map(|_| is_held)))
}

fn on_database(system: &System, args: &[Value]) -> Result<Value> {
    match own(system, args)? {
        (Value::String(name), _) if *name != system.session.database => Err(Error::new(
            code::INVALID_CATALOG_NAME,
            format!("database \"{name}\" does not exist"),
        )),
        (Value::Bigint(oid), _) if *oid != i64::from(DATABASE_OID) => Ok(Value::Null),
        (_, list) => {
            any_of(list, &[("connect", true), ("create temp temporary", false)]).map(Value::Boolean)
        }
    }
}
