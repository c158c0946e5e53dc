//! What readable JSON leaves out or writes differently: union branches, defaults and logical types.

use smallvec::SmallVec;

use super::{Form, Writer};
use crate::Error;
use crate::avro::readable::Meaning;
use crate::avro::{Kind, TypeId};
use crate::json::Number;
use crate::typed::Datum;

impl Writer<'_> {
    /// Writes a value of a logical type, and returns whether it did. The number behind a date or a
    /// time is accepted too, because values out of range are shown that way.
    pub(super) fn logical(&mut self, id: TypeId, datum: &Datum<'_>) -> Result<bool, Error> {
        let of = &self.types[id];
        let Some(meaning) = Meaning::of(of) else { return Ok(false) };
        let invalid = || {
            let found = datum.to_string();
            let found = if found.len() > 60 { datum.kind() } else { &found };
            self.error(format!("expected {}, found {found}", meaning.expected()))
        };
        match &of.kind {
            Kind::Int | Kind::Long if datum.as_number().is_some() => return Ok(false),
            Kind::Int | Kind::Long => {
                let value = datum.as_text().and_then(|text| meaning.number_from_text(text));
                let value = value.ok_or_else(invalid)?;
                self.long(value);
            }
            Kind::Bytes => {
                let bytes = meaning.bytes_from_datum(datum, 0).ok_or_else(invalid)?;
                self.length(bytes.len());
                self.out.extend(bytes);
            }
            Kind::Fixed(fixed) => {
                self.check_size(fixed.size)?;
                let bytes = meaning.bytes_from_datum(datum, fixed.size).ok_or_else(invalid)?;
                self.out.extend(bytes);
            }
            _ => return meaning.bytes_from_datum(datum, 0).map(|_| false).ok_or_else(invalid),
        }
        Ok(true)
    }

    /// Writes the default of a field that the record leaves out.
    pub(super) fn default(&mut self, id: TypeId, default: &Datum<'_>) -> Result<(), Error> {
        let form = std::mem::replace(&mut self.form, Form::Default);
        let written = self.value(id, default);
        self.form = form;
        written
    }

    /// Writes a value with the branch that fits it best. Failing that, it may name its branch as in
    /// Avro's JSON encoding.
    pub(super) fn untagged(&mut self, branches: &[TypeId], datum: &Datum<'_>) -> Result<(), Error> {
        if self.is_typed && self.form != Form::Default && self.named_branch(branches, datum)? {
            return Ok(());
        }
        let is_null = |at: &usize| matches!(self.types[branches[*at]].kind, Kind::Null);
        let wants_null = datum.is_null();
        let mut order: SmallVec<usize, 4> =
            (0..branches.len()).filter(|at| is_null(at) == wants_null).collect();
        if self.form == Form::Readable {
            order.sort_by_key(|at| self.rank(branches[*at], datum));
        }
        let (length, depth) = (self.out.len(), self.path.depth());
        let mut errors = Vec::new();
        for at in order {
            self.length(at);
            match self.value(branches[at], datum) {
                Err(error @ Error::Invalid(_)) => errors.push(error),
                other => return other,
            }
            self.out.truncate(length);
            self.path.truncate(depth);
        }
        let names: Vec<_> = branches.iter().map(|id| self.types[*id].kind.branch_name()).collect();
        let wrapper = datum.as_object().filter(|object| object.len() == 1);
        if wrapper.is_some_and(|object| object.keys().all(|name| names.iter().any(|it| it == name)))
        {
            return self.union(branches, datum);
        }
        match errors.pop() {
            Some(only) if errors.is_empty() => Err(only),
            _ => Err(self.error(format!(
                "{} matches no branch of the union ({})",
                datum.kind(),
                names.join(", ")
            ))),
        }
    }

    /// Branches are tried in this order: the more specific and the more precise first.
    fn rank(&self, id: TypeId, datum: &Datum<'_>) -> u8 {
        let of = &self.types[id];
        let has_meaning = Meaning::of(of).is_some();
        match (&of.kind, datum.as_number()) {
            (Kind::Int | Kind::Long, Some(Number::Int(_))) if !has_meaning => 0,
            (Kind::Int | Kind::Long, Some(_)) => 3,
            (Kind::Bytes | Kind::Fixed(_), _) if matches!(datum, Datum::Bytes(_)) => 0,
            // A string of digits prefers a string branch to a decimal.
            (Kind::Bytes | Kind::Fixed(_), None) if datum.as_text().is_some() && has_meaning => {
                if matches!(Meaning::of(of), Some(Meaning::Uuid)) { 0 } else { 2 }
            }
            _ if has_meaning => 0,
            (Kind::Enum(_) | Kind::Record(_), _) => 0,
            (Kind::String, _) | (Kind::Double, Some(_)) => 1,
            (Kind::Bytes | Kind::Fixed(_), _) => 3,
            _ => 2,
        }
    }
}
