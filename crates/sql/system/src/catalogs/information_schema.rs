//! `information_schema`.
//!
//! Unlike PostgreSQL's, `tables` and `columns` include materialized views. Grafana's query builder
//! offers only what these two list.

use sql_scalar::Type;

use super::empty::none;
use super::{Definition, Rows, nullable};
use crate::System;
use crate::model::SCHEMAS;

pub(super) const CATALOGS: &[Definition] = &[
    (
        "schemata",
        13_001,
        "catalog_name:name* schema_name:name* schema_owner:name* \
         default_character_set_catalog:name default_character_set_schema:name \
         default_character_set_name:name sql_path:varchar",
        |system, rows| {
            for schema in SCHEMAS {
                rows.add(&[&system.session.database, &schema.name, &system.session.user]);
            }
        },
    ),
    (
        "tables",
        13_002,
        "table_catalog:name* table_schema:name* table_name:name* table_type:varchar* \
         self_referencing_column_name:name reference_generation:varchar \
         user_defined_type_catalog:name user_defined_type_schema:name user_defined_type_name:name \
         is_insertable_into:varchar* is_typed:varchar=NO commit_action:varchar",
        tables,
    ),
    (
        "columns",
        13_003,
        "table_catalog:name* table_schema:name* table_name:name* column_name:name* \
         ordinal_position:int4* column_default:varchar* is_nullable:varchar* data_type:varchar* \
         character_maximum_length:int4* character_octet_length:int4* numeric_precision:int4* \
         numeric_precision_radix:int4* numeric_scale:int4* datetime_precision:int4* \
         interval_type:varchar interval_precision:int4 character_set_catalog:name \
         character_set_schema:name character_set_name:name collation_catalog:name \
         collation_schema:name collation_name:name domain_catalog:name domain_schema:name \
         domain_name:name udt_catalog:name* udt_schema:name=pg_catalog udt_name:name* \
         scope_catalog:name scope_schema:name scope_name:name maximum_cardinality:int4 \
         dtd_identifier:name* is_self_referencing:varchar=NO is_identity:varchar=NO \
         identity_generation:varchar identity_start:varchar identity_increment:varchar \
         identity_maximum:varchar identity_minimum:varchar identity_cycle:varchar=NO \
         is_generated:varchar=NEVER generation_expression:varchar is_updatable:varchar*",
        columns,
    ),
    (
        "views",
        13_004,
        "table_catalog:name* table_schema:name* table_name:name* view_definition:varchar* \
         check_option:varchar=NONE is_updatable:varchar=NO is_insertable_into:varchar=NO",
        |system, rows| {
            for view in system.model().of_kinds("v") {
                let definition = nullable(view.view_definition());
                rows.add(&[&system.session.database, &view.schema.name, &view.name, &definition]);
            }
        },
    ),
    (
        "table_constraints",
        13_005,
        "constraint_catalog:name* constraint_schema:name=public constraint_name:name* \
         table_catalog:name* table_schema:name=public table_name:name* constraint_type:varchar* \
         is_deferrable:varchar=NO initially_deferred:varchar=NO enforced:varchar=YES \
         nulls_distinct:varchar",
        constraints,
    ),
    (
        "key_column_usage",
        13_006,
        "constraint_catalog:name* constraint_schema:name=public constraint_name:name* \
         table_catalog:name* table_schema:name=public table_name:name* column_name:name* \
         ordinal_position:int4* position_in_unique_constraint:int4",
        key_columns,
    ),
    (
        "referential_constraints",
        13_007,
        "constraint_catalog:name constraint_schema:name constraint_name:name \
         unique_constraint_catalog:name unique_constraint_schema:name unique_constraint_name:name \
         match_option:varchar update_rule:varchar delete_rule:varchar",
        none,
    ),
    (
        "sequences",
        13_008,
        "sequence_catalog:name sequence_schema:name sequence_name:name data_type:varchar",
        none,
    ),
];

fn yes_or_no(is_true: bool) -> &'static str {
    if is_true { "YES" } else { "NO" }
}

fn tables(system: &System, rows: &mut Rows) {
    for (kind, label) in [("r", "BASE TABLE"), ("v", "VIEW"), ("m", "MATERIALIZED VIEW")] {
        for class in system.model().of_kinds(kind) {
            let is_insertable = yes_or_no(kind == "r" && class.relation.may_write);
            rows.add(&[
                &system.session.database,
                &class.schema.name,
                &class.name,
                &label,
                &is_insertable,
            ]);
        }
    }
}

/// Returns the precision, its radix and the scale.
fn numeric_limits(ty: &Type) -> [Option<i32>; 3] {
    match *ty {
        _ if ty.is_integer() => [i32::from(ty.size()) * 8, 2, 0].map(Some),
        Type::Float4 => [Some(24), Some(2), None],
        Type::Float8 => [Some(53), Some(2), None],
        Type::Numeric(Some((precision, scale))) => [precision.into(), 10, scale.into()].map(Some),
        Type::Numeric(None) => [None, Some(10), None],
        _ => [None; 3],
    }
}

fn columns(system: &System, rows: &mut Rows) {
    let database = &system.session.database;
    for class in system.model().of_kinds("rvm") {
        let is_table = class.kind() == 'r';
        for (number, column) in class.columns() {
            let ty = &column.ty;
            let (characters, bytes) = match *ty {
                Type::Varchar(Some(length)) | Type::Bpchar(Some(length)) => {
                    (Some(length), Some(length * 4))
                }
                Type::Text | Type::Varchar(None) | Type::Bpchar(None) => (None, Some(1 << 30)),
                _ => (None, None),
            };
            let second_digits = match *ty {
                Type::Date => Some(0),
                Type::Interval => Some(6),
                Type::Time(digits) | Type::Timestamp(digits) | Type::Timestamptz(digits) => {
                    digits.or(Some(6))
                }
                _ => None,
            };
            let [precision, radix, scale] = numeric_limits(ty).map(nullable);
            rows.add(&[
                database,
                &class.schema.name,
                &class.name,
                &column.name,
                &number,
                &nullable(column.default.as_ref()),
                &yes_or_no(!(is_table && column.not_null)),
                &if ty.element().is_some() { "ARRAY".to_owned() } else { ty.sql_name() },
                &nullable(characters),
                &nullable(bytes),
                &precision,
                &radix,
                &scale,
                &nullable(second_digits),
                database,
                &ty.name(),
                &number,
                &yes_or_no(is_table && class.relation.may_write),
            ]);
        }
    }
}

fn constraints(system: &System, rows: &mut Rows) {
    let (model, database) = (system.model(), &system.session.database);
    for constraint in model.constraints.values() {
        let kind = if constraint.index.is_some() { "PRIMARY KEY" } else { "CHECK" };
        rows.add(&[
            database,
            &constraint.name,
            database,
            &model.classes[&constraint.table].name,
            &kind,
        ]);
    }
}

fn key_columns(system: &System, rows: &mut Rows) {
    let (model, database) = (system.model(), &system.session.database);
    for index in
        model.constraints.values().filter_map(|constraint| model.classes.get(&constraint.index?))
    {
        for (number, column) in index.columns() {
            rows.add(&[
                database,
                &index.name,
                database,
                &index.relation.name,
                &column.name,
                &number,
            ]);
        }
    }
}
