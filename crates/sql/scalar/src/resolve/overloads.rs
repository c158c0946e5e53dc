//! Choosing the overload that fits a call best.

use super::polymorphic::Bindings;
use crate::table::is_function_name;
use crate::table::signature::Pattern;
use crate::{CastContext, Error, Field, Function, Result, Scalar, Type, cast, code};

/// An overload that takes as many arguments as the call has.
#[derive(Clone)]
struct Candidate<'a> {
    function: &'a Function,
    /// For each argument, its position among the parameters, and what that parameter accepts.
    positions: Vec<usize>,
    patterns: Vec<&'a Pattern>,
}

/// The chosen overload, with its pseudo-types replaced.
pub(crate) struct Choice {
    pub(crate) function: Function,
    pub(crate) results: Vec<Field>,
    /// The type that each argument is cast to.
    pub(super) types: Vec<Type>,
    positions: Vec<usize>,
}

/// `names` are those of the last arguments.
pub(super) fn choose(
    name: &str,
    overloads: &[Function],
    types: &[Type],
    names: &[String],
) -> Result<Choice> {
    let candidates = overloads.iter().filter_map(|it| Candidate::new(it, types.len(), names));
    let best = best(candidates.collect(), types, !is_function_name(name));
    if let [candidate] = best.as_slice()
        && let Some(bindings) = Bindings::new(&candidate.patterns, types)
    {
        let (function, positions) = (candidate.function.clone(), candidate.positions.clone());
        let mut choice = Choice { function, results: Vec::new(), types: Vec::new(), positions };
        for (pattern, ty) in candidate.patterns.iter().zip(types) {
            choice.types.push(bindings.resolve(pattern, ty)?);
        }
        for slot in &candidate.function.signature().results {
            let name = if slot.name.is_empty() { name } else { &slot.name };
            choice.results.push(Field::new(name, bindings.resolve(&slot.pattern, &Type::Unknown)?));
        }
        return Ok(choice);
    }
    Err(no_match(name, types, best.len() > 1))
}

pub(super) fn no_match(name: &str, types: &[Type], is_ambiguous: bool) -> Error {
    let (code, problem) = if is_ambiguous {
        (code::AMBIGUOUS_FUNCTION, "is not unique")
    } else {
        (code::UNDEFINED_FUNCTION, "does not exist")
    };
    let types: Vec<_> = types.iter().map(Type::sql_name).collect();
    let message = match types.as_slice() {
        [right] if !is_function_name(name) => format!("operator {problem}: {name} {right}"),
        [left, right] if !is_function_name(name) => {
            format!("operator {problem}: {left} {name} {right}")
        }
        _ => format!("function {name}({}) {problem}", types.join(", ")),
    };
    Error::new(code, message).with_hint("Check the name, or add explicit type casts.")
}

impl Choice {
    /// Casts the arguments, puts them in the parameters' order, and adds the defaults.
    pub(crate) fn arguments(&self, args: Vec<Scalar>) -> Result<Vec<Scalar>> {
        let parameters = &self.function.signature().parameters;
        let mut placed = vec![None; parameters.len().max(args.len())];
        for ((arg, ty), position) in args.into_iter().zip(&self.types).zip(&self.positions) {
            placed[*position] = Some(coerce(arg, ty)?);
        }
        for (arg, slot) in placed.iter_mut().zip(parameters) {
            if let (None, Some(text), Pattern::Of(ty)) = (&arg, &slot.default, &slot.pattern) {
                *arg = Some(coerce(Scalar::unknown(text), ty)?);
            }
        }
        Ok(placed.into_iter().flatten().collect())
    }
}

/// Casts implicitly, but keeps the modifier of an argument that has the right type.
pub(super) fn coerce(arg: Scalar, ty: &Type) -> Result<Scalar> {
    if arg.ty.base() == *ty { Ok(arg) } else { cast(arg, ty, CastContext::Implicit) }
}

pub(super) fn types_of(args: &[Scalar]) -> Vec<Type> {
    args.iter().map(|arg| arg.ty.base()).collect()
}

impl<'a> Candidate<'a> {
    fn new(function: &'a Function, count: usize, names: &[String]) -> Option<Self> {
        let parameters = &function.signature().parameters;
        if count > parameters.len() && !function.signature().is_variadic {
            return None;
        }
        let mut positions: Vec<_> = (0..count - names.len()).collect();
        for name in names {
            let position = parameters.iter().position(|slot| slot.name == name);
            positions.push(position.filter(|position| !positions.contains(position))?);
        }
        let is_complete = parameters.iter().enumerate().all(|(index, slot)| {
            positions.contains(&index)
                || slot.default.is_some()
                || (slot.is_optional && positions.iter().all(|position| *position < index))
        });
        let pattern = |position: &usize| &parameters[(parameters.len() - 1).min(*position)].pattern;
        let patterns = positions.iter().map(pattern).collect();
        is_complete.then_some(Candidate { function, positions, patterns })
    }

    /// Counts the arguments whose (declared, actual) types pass the test.
    fn count(&self, types: &[Type], test: fn(&Type, &Type) -> bool) -> usize {
        let pairs = self.patterns.iter().zip(types);
        pairs.filter(|(pattern, ty)| matches!(pattern, Pattern::Of(it) if test(it, ty))).count()
    }

    /// Returns a parameter's type category, and whether its type is the preferred one.
    fn category(&self, index: usize) -> (char, bool) {
        match self.patterns[index] {
            Pattern::Of(ty) => (ty.category(), ty.is_preferred()),
            _ => ('P', false),
        }
    }
}

/// Returns the best candidate, none if none fits, or several if the call is ambiguous.
fn best<'a>(
    mut candidates: Vec<Candidate<'a>>,
    types: &[Type],
    is_operator: bool,
) -> Vec<Candidate<'a>> {
    let mut known = types.iter().filter(|ty| **ty != Type::Unknown);
    let only_known = known.next().filter(|first| known.all(|ty| ty == *first));
    let assumed = only_known.map_or_else(|| types.to_vec(), |ty| vec![ty.clone(); types.len()]);
    let wanted = if is_operator { &assumed } else { types };
    if let Some(exact) = candidates.iter().find(|it| it.count(wanted, Type::eq) == types.len()) {
        return vec![exact.clone()];
    }
    candidates.retain(|it| Bindings::new(&it.patterns, types).is_some());
    let is_preferred = |to: &Type, from: &Type| {
        to == from || (to.is_preferred() && to.category() == from.category())
    };
    for test in [Type::eq, is_preferred] {
        let most = candidates.iter().map(|it| it.count(types, test)).max();
        candidates.retain(|it| Some(it.count(types, test)) == most);
    }
    if candidates.len() < 2 {
        return candidates;
    }
    let candidates = by_category(&candidates, types).unwrap_or(candidates);
    let mut fitting = candidates.clone();
    fitting.retain(|it| Bindings::new(&it.patterns, &assumed).is_some());
    if fitting.len() == 1 { fitting } else { candidates }
}

/// Gives each unknown argument the string category, or the only category that is accepted there.
fn by_category<'a>(candidates: &[Candidate<'a>], types: &[Type]) -> Option<Vec<Candidate<'a>>> {
    let mut kept = candidates.to_vec();
    for index in (0..types.len()).filter(|index| types[*index] == Type::Unknown) {
        let accepted: Vec<_> = candidates.iter().map(|it| it.category(index)).collect();
        let wanted =
            *accepted.iter().max_by_key(|(category, preferred)| (*category == 'S', *preferred))?;
        if wanted.0 != 'S' && accepted.iter().any(|(category, _)| *category != wanted.0) {
            return None;
        }
        kept.retain(|it| it.category(index) == wanted);
    }
    (!kept.is_empty()).then_some(kept)
}
