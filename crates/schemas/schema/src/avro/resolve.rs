//! Resolves forward references, and then checks unions, whose branches are not known before.

use std::collections::{HashMap, HashSet};

use super::parse::{Later, Scope};
use super::{Kind, TypeId, Types};
use crate::Error;

/// Resolves the names used in the types from `first` on; returns the type that `top` resolves to.
pub(super) fn names(
    text: &str,
    scope: &mut Scope,
    first: usize,
    later: &[Later],
    top: TypeId,
) -> Result<TypeId, Error> {
    let mut places = HashMap::with_capacity(later.len());
    for name in later {
        let found = scope.names.get(&name.full).or_else(|| scope.names.get(&name.written));
        let Some(&found) = found else {
            let what = format!("unknown type '{}'", name.full);
            return Err(Error::in_text(text, name.offset as usize, &name.path, what));
        };
        places.insert(name.stand_in, found);
    }
    let place = |id: &mut TypeId| {
        if let Some(found) = places.get(id) {
            *id = *found;
        }
    };
    for of in &mut scope.types.all[first..] {
        match &mut of.kind {
            Kind::Array(part) | Kind::Map(part) => place(part),
            Kind::Union(branches) => branches.iter_mut().for_each(place),
            Kind::Record(record) => {
                record.fields.iter_mut().for_each(|field| place(&mut field.kind))
            }
            _ => {}
        }
    }
    let mut top = top;
    place(&mut top);
    Ok(top)
}

/// Checks that no union has two branches that a reader could not distinguish.
pub(super) fn check_unions(
    text: &str,
    types: &Types,
    unions: &[(TypeId, u32)],
) -> Result<(), Error> {
    for (union, offset) in unions {
        let Kind::Union(branches) = &types[*union].kind else { continue };
        let mut seen = HashSet::with_capacity(branches.len());
        for branch in branches {
            let name = types[*branch].kind.branch_name();
            if seen.contains(&name) {
                let what = format!("this union has a duplicate branch '{name}'");
                return Err(Error::in_text(text, *offset as usize, "", what));
            }
            seen.insert(name);
        }
    }
    Ok(())
}
