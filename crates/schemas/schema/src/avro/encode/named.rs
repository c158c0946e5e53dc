//! The branch of a union that a Rust value names: by its variant, its struct, or its fields.

use super::Writer;
use crate::Error;
use crate::avro::{Kind, TypeId};
use crate::typed::{Datum, Fields, Origin, is_same_name};

impl Writer<'_> {
    /// Writes a value that names its branch, and returns whether it did.
    pub(super) fn named_branch(
        &mut self,
        branches: &[TypeId],
        datum: &Datum<'_>,
    ) -> Result<bool, Error> {
        let empty;
        let chosen = match (datum, datum.as_variant()) {
            (_, Some((name, value))) => self.position(branches, name).map(|at| (at, value)),
            (Datum::Symbol(name), _) => {
                empty = Datum::from_iter([]);
                let at = self.position(branches, name);
                at.filter(|at| self.has_fields(branches[*at], &Fields::default()))
                    .map(|at| (at, &empty))
            }
            (Datum::Object(fields, origin), _) => {
                self.record_branch(branches, datum, fields, *origin)?.map(|at| (at, datum))
            }
            _ => None,
        };
        let Some((at, value)) = chosen else { return Ok(false) };
        self.length(at);
        self.value(branches[at], value).map(|()| true)
    }

    /// The branch with this full name, or the only one with this short name.
    fn position(&self, branches: &[TypeId], name: &str) -> Option<usize> {
        let kinds = || branches.iter().map(|id| &self.types[*id].kind);
        kinds().position(|kind| kind.is_branch(name)).or_else(|| {
            let mut found = kinds().enumerate().filter(|it| is_same_name(name, it.1.short_name()));
            found.next().filter(|_| found.next().is_none()).map(|(at, _)| at)
        })
    }

    fn has_fields(&self, id: TypeId, fields: &Fields<'_>) -> bool {
        matches!(&self.types[id].kind, Kind::Record(record)
            if record.fields.len() == fields.len()
                && fields.keys().all(|name| record.positions.contains_key(name)))
    }

    /// Chooses among several records: the one with the struct's name, or else the only one that
    /// fits best.
    fn record_branch(
        &mut self,
        branches: &[TypeId],
        datum: &Datum<'_>,
        fields: &Fields<'_>,
        origin: Origin,
    ) -> Result<Option<usize>, Error> {
        let is_record = |at: &usize| matches!(self.types[branches[*at]].kind, Kind::Record(_));
        let mut records: Vec<usize> = (0..branches.len()).filter(is_record).collect();
        if records.len() < 2 {
            return Ok(None);
        }
        if let Origin::Struct(name) = origin
            && let Some(at) = self.position(branches, name).filter(is_record)
        {
            return Ok(Some(at));
        }
        if records.iter().any(|at| self.has_fields(branches[*at], fields)) {
            records.retain(|at| self.has_fields(branches[*at], fields));
        }
        if records.len() > 1 {
            let (length, depth) = (self.out.len(), self.path.depth());
            records.retain(|at| {
                let fits = self.value(branches[*at], datum).is_ok();
                self.out.truncate(length);
                self.path.truncate(depth);
                fits
            });
        }
        if let [first, second, ..] = records[..] {
            let [first, second] =
                [first, second].map(|at| self.types[branches[at]].kind.branch_name());
            return Err(self.error(format!(
                "the value fits the branches '{first}' and '{second}'; write it from an enum with \
                 variants of these names, without #[serde(untagged)]"
            )));
        }
        Ok(records.pop())
    }
}
