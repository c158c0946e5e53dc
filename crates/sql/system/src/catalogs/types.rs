//! The catalogs of types, collations and user-defined functions.

use sql_scalar::Type;

use super::{Definition, Rows};
use crate::System;
use crate::names::ARRAY_IN;

const DEFAULT_COLLATION: u32 = 100;
const C_COLLATION: u32 = 950;

pub(super) const CATALOGS: &[Definition] = &[
    (
        "pg_type",
        1247,
        "oid:oid* typname:name* typnamespace:oid=11 typowner:oid* typlen:int2* typbyval:bool* \
         typtype:char* typcategory:char* typisdefined:bool=t typdelim:char=, typrelid:oid \
         typelem:oid* typarray:oid* typinput:regproc* typoutput:regproc typreceive:regproc \
         typsend:regproc typalign:char* typstorage:char* typnotnull:bool typbasetype:oid \
         typtypmod:int4=-1 typndims:int4=0 typcollation:oid* typdefaultbin:text typdefault:text \
         typacl:text[]",
        types,
    ),
    (
        "pg_collation",
        3456,
        "oid:oid* collname:name* collnamespace:oid=11 collprovider:char* \
         collisdeterministic:bool=t collencoding:int4=-1 collcollate:text=C \
         collctype:text=C.UTF-8 colliculocale:text",
        |_, rows| {
            rows.add(&[&DEFAULT_COLLATION, &"default", &'d']);
            rows.add(&[&C_COLLATION, &"C", &'c']);
        },
    ),
    (
        "pg_language",
        2612,
        "oid:oid=13100 lanname:name=wasm lanispl:bool=t lanpltrusted:bool=t",
        |_, rows| rows.add(&[]),
    ),
    (
        "pg_proc",
        1255,
        "oid:oid* proname:name* pronamespace:oid=2200 proowner:oid* prolang:oid=13100 \
         provariadic:oid prokind:char=f prosecdef:bool proleakproof:bool proretset:bool \
         provolatile:char=i proparallel:char=s pronargs:int2* pronargdefaults:int2=0 \
         prorettype:oid* proargtypes:oidvector* proallargtypes:oid[] proargmodes:char[] \
         proargnames:text[] prosrc:text= probin:text proconfig:text[] proacl:text[]",
        routines,
    ),
];

pub(super) fn is_by_value(ty: &Type) -> bool {
    (1..=8).contains(&ty.size())
}

pub(super) fn alignment(ty: &Type) -> char {
    match (ty.element(), ty.size()) {
        (Some(element), _) if alignment(element) == 'd' => 'd',
        _ if matches!(ty, Type::Interval | Type::Record(_)) => 'd',
        (_, 8) => 'd',
        (_, 4 | -1) => 'i',
        (_, 2) => 's',
        _ => 'c',
    }
}

pub(super) fn storage(ty: &Type) -> char {
    match ty {
        Type::Numeric(_) => 'm',
        Type::Int2Vector | Type::OidVector => 'p',
        _ if ty.size() == -1 => 'x',
        _ => 'p',
    }
}

pub(super) fn collation(ty: &Type) -> u32 {
    match ty.element().unwrap_or(ty) {
        Type::Name => C_COLLATION,
        ty if ty.is_string() => DEFAULT_COLLATION,
        _ => 0,
    }
}

fn types(system: &System, rows: &mut Rows) {
    for element in Type::all() {
        let array = Type::array(element.clone());
        let kind = if matches!(element.category(), 'P' | 'X') { 'p' } else { 'b' };
        for (ty, array_oid, input) in [(&element, array.oid(), 0), (&array, 0, ARRAY_IN)] {
            if ty.oid() != 0 {
                rows.add(&[
                    &ty.oid(),
                    &ty.name(),
                    &system.model().user,
                    &ty.size(),
                    &is_by_value(ty),
                    &kind,
                    &ty.category(),
                    &ty.element().map_or(0, Type::oid),
                    &array_oid,
                    &input,
                    &alignment(ty),
                    &storage(ty),
                    &collation(ty),
                ]);
            }
        }
    }
}

fn routines(system: &System, rows: &mut Rows) {
    let model = system.model();
    for (oid, routine) in &model.routines {
        let types: Vec<_> = routine.arguments.iter().map(|ty| ty.oid().to_string()).collect();
        rows.add(&[
            oid,
            &routine.name,
            &model.user,
            &types.len(),
            &routine.result.oid(),
            &types.join(" "),
        ]);
    }
}
