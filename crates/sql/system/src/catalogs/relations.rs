//! The catalogs of relations, columns, indexes and constraints.

use super::types::{alignment, collation, is_by_value, storage};
use super::{Definition, Rows, nullable};
use crate::model::hash;
use crate::{RelationKind, System};

const HEAP: u32 = 2;
const BTREE: u32 = 403;
/// All keys share one operator class.
const KEY_OPS: &str = "10000";

pub(super) const CATALOGS: &[Definition] = &[
    (
        "pg_class",
        1259,
        "oid:oid* relname:name* relnamespace:oid* reltype:oid reloftype:oid relowner:oid* \
         relam:oid* relfilenode:oid reltablespace:oid relpages:int4=0 reltuples:float4=-1 \
         relallvisible:int4=0 reltoastrelid:oid relhasindex:bool* relisshared:bool \
         relpersistence:char=p relkind:char* relnatts:int2* relchecks:int2* relhasrules:bool \
         relhastriggers:bool relhassubclass:bool relrowsecurity:bool relforcerowsecurity:bool \
         relispopulated:bool=t relreplident:char=d relispartition:bool relrewrite:oid \
         relacl:text[] reloptions:text[] relpartbound:text",
        classes,
    ),
    (
        "pg_attribute",
        1249,
        "attrelid:oid* attname:name* atttypid:oid* attstattarget:int4=-1 attlen:int2* \
         attnum:int2* attndims:int4* attcacheoff:int4=-1 atttypmod:int4* attbyval:bool* \
         attalign:char* attstorage:char* attcompression:char= attnotnull:bool* atthasdef:bool* \
         atthasmissing:bool attidentity:char= attgenerated:char= attisdropped:bool \
         attislocal:bool=t attinhcount:int4=0 attcollation:oid* attacl:text[] attoptions:text[] \
         attfdwoptions:text[]",
        attributes,
    ),
    ("pg_attrdef", 2604, "oid:oid* adrelid:oid* adnum:int2* adbin:text*", defaults),
    (
        "pg_index",
        2610,
        "indexrelid:oid* indrelid:oid* indnatts:int2* indnkeyatts:int2* indisunique:bool=t \
         indnullsnotdistinct:bool indisprimary:bool* indisexclusion:bool indimmediate:bool=t \
         indisclustered:bool indisvalid:bool=t indcheckxmin:bool indisready:bool=t \
         indislive:bool=t indisreplident:bool indkey:int2vector* indcollation:oidvector* \
         indclass:oidvector* indoption:int2vector* indexprs:text indpred:text",
        indexes,
    ),
    (
        "pg_constraint",
        2606,
        "oid:oid* conname:name* connamespace:oid=2200 contype:char* condeferrable:bool \
         condeferred:bool convalidated:bool=t conrelid:oid* contypid:oid conindid:oid* \
         conparentid:oid confrelid:oid confupdtype:char= confdeltype:char= confmatchtype:char= \
         conislocal:bool=t coninhcount:int4=0 connoinherit:bool conkey:int2[]* confkey:int2[] \
         conpfeqop:oid[] conexclop:oid[] conbin:text",
        constraints,
    ),
    (
        "pg_description",
        2609,
        "objoid:oid* classoid:oid=1259 objsubid:int4=0 description:text*",
        |system, rows| {
            for class in system.model().classes.values() {
                if let Some(comment) = class.comment() {
                    rows.add(&[&class.oid, &comment]);
                }
            }
        },
    ),
    ("pg_am", 2601, "oid:oid* amname:name* amhandler:regproc amtype:char*", |_, rows| {
        rows.add(&[&HEAP, &"heap", &'t']);
        rows.add(&[&BTREE, &"btree", &'i']);
    }),
    (
        "pg_opclass",
        2616,
        "oid:oid* opcmethod:oid* opcname:name=key_ops opcnamespace:oid=11 opcintype:oid \
         opcdefault:bool=t",
        |_, rows| rows.add(&[&KEY_OPS, &BTREE]),
    ),
    (
        "pg_tables",
        12_001,
        "schemaname:name* tablename:name* tableowner:name* tablespace:name hasindexes:bool* \
         hasrules:bool hastriggers:bool rowsecurity:bool",
        |system, rows| {
            for table in system.model().of_kinds("r") {
                rows.add(&[
                    &table.schema.name,
                    &table.name,
                    &system.model().roles[&table.owner],
                    &table.has_index(),
                ]);
            }
        },
    ),
    (
        "pg_views",
        12_002,
        "schemaname:name* viewname:name* viewowner:name* definition:text*",
        |system, rows| {
            for view in system.model().of_kinds("v") {
                let owner = &system.model().roles[&view.owner];
                rows.add(&[
                    &view.schema.name,
                    &view.name,
                    owner,
                    &nullable(view.view_definition()),
                ]);
            }
        },
    ),
    (
        "pg_matviews",
        12_003,
        "schemaname:name=public matviewname:name* matviewowner:name* tablespace:name \
         hasindexes:bool* ispopulated:bool=t definition:text*",
        |system, rows| {
            for view in system.model().of_kinds("m") {
                let owner = &system.model().roles[&view.owner];
                rows.add(&[
                    &view.name,
                    owner,
                    &view.has_index(),
                    &nullable(view.view_definition()),
                ]);
            }
        },
    ),
    (
        "pg_indexes",
        12_004,
        "schemaname:name=public tablename:name* indexname:name* tablespace:name indexdef:text*",
        |system, rows| {
            for index in system.model().of_kinds("i") {
                rows.add(&[&index.relation.name, &index.name, &index.index_definition(true)]);
            }
        },
    ),
];

fn classes(system: &System, rows: &mut Rows) {
    for class in system.model().classes.values() {
        let (method, checks) = match class.kind() {
            'i' => (BTREE, 0),
            'v' => (0, 0),
            _ => (HEAP, class.relation.checks.len()),
        };
        rows.add(&[
            &class.oid,
            &class.name,
            &class.schema.oid,
            &class.owner,
            &method,
            &class.has_index(),
            &class.kind(),
            &class.columns().len(),
            &checks,
        ]);
    }
}

fn attributes(system: &System, rows: &mut Rows) {
    for class in system.model().classes.values() {
        let is_table = class.kind() == 'r';
        for (number, column) in class.columns() {
            let ty = &column.ty;
            rows.add(&[
                &class.oid,
                &column.name,
                &ty.oid(),
                &ty.size(),
                &number,
                &u8::from(ty.element().is_some()),
                &ty.typmod(),
                &is_by_value(ty),
                &alignment(ty),
                &storage(ty),
                &(is_table && column.not_null),
                &(is_table && column.default.is_some()),
                &collation(ty),
            ]);
        }
    }
}

fn defaults(system: &System, rows: &mut Rows) {
    for table in system.model().of_kinds("r") {
        for (number, column) in table.columns() {
            if let Some(text) = &column.default {
                rows.add(&[
                    &hash(&["default", &table.name, &column.name]),
                    &table.oid,
                    &number,
                    text,
                ]);
            }
        }
    }
}

fn indexes(system: &System, rows: &mut Rows) {
    for index in system.model().of_kinds("i") {
        let collations: Vec<_> =
            index.columns().iter().map(|(_, column)| collation(&column.ty).to_string()).collect();
        let count = collations.len();
        rows.add(&[
            &index.oid,
            &nullable(index.index_of),
            &count,
            &count,
            &(index.relation.kind == RelationKind::Table),
            &index.key_numbers(" "),
            &collations.join(" "),
            &vec![KEY_OPS; count].join(" "),
            &vec!["0"; count].join(" "),
        ]);
    }
}

fn constraints(system: &System, rows: &mut Rows) {
    let model = system.model();
    for (oid, constraint) in &model.constraints {
        let key =
            constraint.index.map(|index| format!("{{{}}}", model.classes[&index].key_numbers(",")));
        let (kind, index) = constraint.index.map_or(('c', 0), |index| ('p', index));
        rows.add(&[oid, &constraint.name, &kind, &constraint.table, &index, &nullable(key)]);
    }
}
