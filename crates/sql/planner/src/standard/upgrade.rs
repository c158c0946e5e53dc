//! Gives the inputs of a view what earlier releases did not store.

use std::sync::Arc;

use crate::Source;
use crate::table::Shape;

/// Those did not note whether a view wants all members of plain JSON. It does if its statement has a
/// `*` for columns, and it reads all that were inferred.
pub(super) fn input(source: Arc<Source>, read: &[usize], statement: &str) -> Arc<Source> {
    let shape = Shape::of(&source);
    let reads_all = |guessed: Vec<usize>| guessed.iter().all(|it| read.contains(it));
    if shape.rest_column().is_some()
        || !shape.guessed_columns().is_some_and(reads_all)
        || !has_star(statement)
    {
        return source;
    }
    let mut shape = Arc::unwrap_or_clone(shape);
    shape.observed.wants_all_members = true;
    Arc::new(Source { shape: Some(Arc::new(shape)), ..Source::clone(&source) })
}

/// Neither `count(*)` nor a product has one.
fn has_star(statement: &str) -> bool {
    let text = statement.to_lowercase();
    let mut before = text.match_indices('*').map(|(at, _)| text[..at].trim_end());
    before.any(|it| ["select", "distinct", ",", "."].iter().any(|end| it.ends_with(end)))
}
