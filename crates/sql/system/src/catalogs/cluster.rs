//! The catalogs of the database, its schemas, roles and settings.

use super::{Definition, Rows};
use crate::System;
use crate::model::SCHEMAS;

pub(crate) const DATABASE_OID: u32 = 5;

pub(super) const CATALOGS: &[Definition] = &[
    (
        "pg_database",
        1262,
        "oid:oid* datname:name* datdba:oid* encoding:int4=6 datlocprovider:char=c \
         datistemplate:bool datallowconn:bool=t datconnlimit:int4=-1 dattablespace:oid=1663 \
         datcollate:text=C datctype:text=C.UTF-8 daticulocale:text datcollversion:text \
         datacl:text[]",
        |system, rows| rows.add(&[&DATABASE_OID, &system.session.database, &system.model().user]),
    ),
    (
        "pg_tablespace",
        1213,
        "oid:oid=1663 spcname:name=pg_default spcowner:oid* spcacl:text[] spcoptions:text[]",
        |system, rows| rows.add(&[&system.model().user]),
    ),
    ("pg_namespace", 2615, "oid:oid* nspname:name* nspowner:oid* nspacl:text[]", |system, rows| {
        for schema in SCHEMAS {
            rows.add(&[&schema.oid, &schema.name, &system.model().user]);
        }
    }),
    (
        "pg_roles",
        12_010,
        "rolname:name* rolsuper:bool rolinherit:bool=t rolcreaterole:bool rolcreatedb:bool \
         rolcanlogin:bool=t rolreplication:bool rolconnlimit:int4=-1 rolpassword:text \
         rolvaliduntil:timestamptz rolbypassrls:bool rolconfig:text[] oid:oid*",
        roles,
    ),
    (
        "pg_user",
        12_011,
        "usename:name* usesysid:oid* usecreatedb:bool usesuper:bool userepl:bool \
         usebypassrls:bool passwd:text valuntil:timestamptz useconfig:text[]",
        roles,
    ),
    (
        "pg_settings",
        12_012,
        "name:text* setting:text* unit:text category:text short_desc:text context:text \
         vartype:text source:text",
        |system, rows| {
            for (name, value) in &system.session.settings {
                rows.add(&[name, value]);
            }
        },
    ),
];

fn roles(system: &System, rows: &mut Rows) {
    for (oid, name) in &system.model().roles {
        rows.add(&[name, oid]);
    }
}
