//! Makes the comparisons of an expression follow their collations.

use sql_format::standard::LetterCase;
use sql_scalar::{CollationMark, Comparison, Kind, Result, Scalar, Type, call, operator};

use super::Collator;
use super::derived::{Derived, Need, Strength, padded_text, text_of_entry};
use crate::table::has_text;

/// They look for equal characters or elements, and have no form that follows a collation.
const SEARCHES: &str = "~ !~ ^@ @> <@ && array_position array_positions array_remove \
    array_replace position regexp_count regexp_instr regexp_like regexp_match regexp_matches \
    regexp_replace regexp_split_to_array regexp_split_to_table regexp_substr starts_with strpos";
/// These ignore letter case for a `citext`, but not in MySQL.
const CITEXT_SEARCHES: &str = "replace split_part translate";

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|it| it == name)
}

pub(super) fn take(scalar: &mut Scalar) -> Scalar {
    std::mem::replace(scalar, Scalar::null(Type::Text))
}

fn use_keys<'a>(
    operands: impl IntoIterator<Item = &'a mut Scalar>,
    collation: &Derived,
    need: Need,
) -> Result<()> {
    for operand in operands {
        *operand = collation.key(take(operand), need)?;
    }
    Ok(())
}

pub(super) fn check_search(name: &str, collation: &Derived) -> Result<()> {
    let is_search =
        || is_among(name, SEARCHES) || (collation.is_citext && is_among(name, CITEXT_SEARCHES));
    if collation.folds() && is_search() {
        let reason = format!("{name} is not supported for a text that ignores letter case");
        return Err(collation.rejection(&reason));
    }
    Ok(())
}

impl Collator<'_> {
    /// Rewrites an expression over a row with these collations, and returns its own.
    pub(super) fn scalar(&self, node: &mut Scalar, row: &[Derived]) -> Result<Derived> {
        if let Some(mark) = CollationMark::take(node) {
            let inner = self.scalar(node, row)?;
            return Ok(match mark {
                CollationMark::CodePoints => inner.by_code_point(LetterCase::Unicode),
                CollationMark::Ascii => inner.by_code_point(LetterCase::Ascii),
                CollationMark::PlainText => inner.plain(),
            });
        }
        let mut operands = Vec::new();
        for child in node.children_mut() {
            operands.push(self.scalar(child, row)?);
        }
        let found = match &node.kind {
            Kind::Column(at) => row.get(*at).cloned(),
            Kind::Outer { depth, index } => {
                let row = self.outer.len().checked_sub(*depth).and_then(|it| self.outer.get(it));
                row.and_then(|it| it.get(*index)).cloned()
            }
            Kind::Constant(_) | Kind::Parameter(_) => return Ok(self.default(Strength::Literal)),
            Kind::Cast(_) | Kind::MapArray { .. } | Kind::Field { .. } => operands.pop(),
            _ => Some(self.operation(node, operands)?),
        };
        Ok(found.filter(|_| has_text(&node.ty)).unwrap_or_else(|| self.default(Strength::Computed)))
    }

    pub(super) fn common(&self, operands: impl IntoIterator<Item = Derived>) -> Derived {
        operands.into_iter().fold(self.default(Strength::Literal), Derived::with)
    }

    fn operation(&self, node: &mut Scalar, operands: Vec<Derived>) -> Result<Derived> {
        let all = self.common(operands.iter().cloned());
        match &mut node.kind {
            Kind::Compare { op, left, right } => {
                let need = if op.is_ordering() { Need::Order } else { Need::Equality };
                use_keys([&mut **left, &mut **right], &all, need)?;
            }
            Kind::InList { value, list, .. } => {
                use_keys(std::iter::once(&mut **value).chain(list), &all, Need::Equality)?;
            }
            Kind::Quantified { test, .. } => {
                self.scalar(test, &operands)?;
            }
            Kind::Case { operand, branches, .. } => {
                // The operands are the tested value, each condition with its result, and `ELSE`.
                let (tested, rest) = operands.split_at(usize::from(operand.is_some()));
                let (pairs, otherwise) = rest.as_chunks::<2>();
                if let Some(operand) = operand {
                    let whens = pairs.iter().map(|[when, _]| when);
                    let collation = self.common(tested.iter().chain(whens).cloned());
                    let whens = branches.iter_mut().map(|(when, _)| when);
                    let compared = std::iter::once(&mut **operand).chain(whens);
                    use_keys(compared, &collation, Need::Equality)?;
                }
                let results = pairs.iter().map(|[_, then]| then).chain(otherwise);
                return Ok(self.common(results.cloned()));
            }
            Kind::Call { .. } => return function(node, all),
            _ => {}
        }
        Ok(all)
    }
}

/// The text that a pattern sees.
fn matched(value: Scalar) -> Scalar {
    if matches!(value.ty, Type::Bpchar(_)) { padded_text(value) } else { value }
}

/// `all` is the common collation of the arguments.
fn function(node: &mut Scalar, all: Derived) -> Result<Derived> {
    let Kind::Call { function, args } = &mut node.kind else { return Ok(all) };
    let name = function.name().to_owned();
    let has_own_case = all.case != LetterCase::Unicode;
    match name.as_str() {
        "lower" | "upper" if has_own_case => {
            *node = all.in_case(all.case, &name, args.swap_remove(0))?;
            return Ok(all.plain());
        }
        "~~*" | "!~~*" if has_own_case => {
            let lowered = args.drain(..).map(|it| all.in_case(all.case, "lower", matched(it)));
            *node = operator(name.trim_end_matches('*'), lowered.collect::<Result<_>>()?)?;
        }
        // ICU finds the beginnings of words by rules of its own.
        "initcap" if all.case == LetterCase::Icu => return Err(all.case_rejection()),
        "initcap" | "~*" | "!~*" if all.case == LetterCase::Unknown => {
            return Err(all.case_rejection());
        }
        "initcap" | "~*" | "!~*" if all.case == LetterCase::Ascii => {
            // In a pattern of ASCII alone, other letters of the text match nothing either way.
            let guarded = args.len() - 1;
            args[guarded] = call("ascii_only", vec![take(&mut args[guarded])])?;
            return Ok(all.plain());
        }
        "~~" | "!~~" if all.folds() => {
            let folded = args.drain(..).map(|it| all.folded(it)).collect::<Result<_>>()?;
            *node = operator(&name, folded)?;
        }
        "GREATEST" | "LEAST" if all.changes(&node.ty, Need::Order) => {
            let entries = args.drain(..).map(|it| all.entry(it)).collect::<Result<_>>()?;
            *node = text_of_entry(call(&name.to_lowercase(), entries)?, &node.ty)?;
        }
        "nullif" if all.changes(&node.ty, Need::Equality) => {
            let key = |at: usize| all.key(args[at].clone(), Need::Equality);
            let is_equal = Scalar::compare(Comparison::Eq, key(0)?, key(1)?);
            let branches = vec![(is_equal, Scalar::null(node.ty.clone()))];
            let otherwise = Box::new(args.swap_remove(0));
            node.kind = Kind::Case { operand: None, branches, otherwise };
        }
        "GREATEST" | "LEAST" | "nullif" => {}
        // With these, a statement has said how to compare a text whose collation is unknown.
        "lower" | "upper" if all.collation().is_none() && !all.is_deterministic() => {
            return Ok(Derived::new(all.strength, None));
        }
        _ => {
            check_search(&name, &all)?;
            return Ok(all.plain());
        }
    }
    Ok(all)
}
