//! Authorization of schema references: following one needs `Read` on its subject, since resolved
//! schemas and compatibility errors show the referenced fields.

use std::collections::BTreeSet;

use super::call::{Call, path_subject, query_format};
use crate::authorization::{Right, Rights};
use crate::draft::Draft;
use crate::error::Error;
use crate::state::{Filter, State, Version};
use crate::store::Store;
use crate::stored::Reference;
use crate::subject::{ALL_CONTEXTS, Subject};

/// A subject and a version.
type Target = (String, i32);

/// Requires `Read` on every subject that a registration, a lookup or a compatibility check follows
/// a reference to. A subject that does not exist is denied like one that does.
pub(super) async fn authorize_request(
    rights: &Rights,
    store: &Store,
    path: &[String],
    call: &Call,
) -> Result<(), Error> {
    // All but a lookup compare the schema with the subject's versions, or inherit their references.
    let is_lookup = path.len() == 2;
    let (subject, body) = (path_subject(call), call.body.clone());
    let followed = store.look(move |state| {
        // The route parses the body in the same way, and rejects an invalid one.
        let draft: Draft = serde_json::from_slice(&body).unwrap_or_default();
        let mut start: Vec<Target> = targets(&subject, &draft.references).collect();
        if !is_lookup {
            let live = state.versions(&subject).iter().filter(|version| !version.is_deleted);
            start.extend(live.flat_map(|version| targets(&subject, &version.references)));
        }
        reachable(state, start)
    });
    let followed = followed.await;
    let readable = rights.among(Right::Read, followed.clone()).await?;
    require(followed, |subject| readable.contains(subject))
}

/// For `format=resolved`: adds the referenced subjects that the user may read to those that the
/// response may show. [`check_resolvable`] then decides for each schema.
pub(super) async fn authorize_response(
    rights: &Rights,
    store: &Store,
    call: &mut Call,
) -> Result<(), Error> {
    if !inlines_references(call) {
        return Ok(());
    }
    let referenced = store.look(|state| {
        let versions = state.subjects(ALL_CONTEXTS, Filter::All).flat_map(|(_, all)| all);
        let all = versions.flat_map(|version| targets(&version.subject, &version.references));
        all.map(|(subject, _)| subject).collect::<BTreeSet<String>>()
    });
    let readable = rights.among(Right::Read, referenced.await.into_iter().collect()).await?;
    call.visible.get_or_insert_default().extend(readable);
    Ok(())
}

/// Rejects a response that would inline a schema that the user may not read.
pub(super) fn check_resolvable(state: &State, version: &Version, call: &Call) -> Result<(), Error> {
    if call.visible.is_none() || !inlines_references(call) {
        return Ok(());
    }
    let start = targets(&version.subject, &version.references).collect();
    require(reachable(state, start), |subject| call.shows(subject))
}

fn inlines_references(call: &Call) -> bool {
    query_format(call) == Some("resolved")
}

fn require(subjects: Vec<String>, is_readable: impl Fn(&str) -> bool) -> Result<(), Error> {
    match subjects.into_iter().find(|subject| !is_readable(subject)) {
        Some(subject) => {
            Err(Error::Denied { right: Right::Read, what: format!("subject '{subject}'") })
        }
        None => Ok(()),
    }
}

fn targets<'a>(parent: &'a str, references: &'a [Reference]) -> impl Iterator<Item = Target> {
    references.iter().filter(|reference| !reference.subject.is_empty()).map(move |reference| {
        (Subject::read(&reference.subject).within(parent).qualified(), reference.version)
    })
}

/// The subjects of `queue` and of all that they reference in turn. The nearest come first, so that
/// an error names no subject behind one that the user may not read.
fn reachable(state: &State, mut queue: Vec<Target>) -> Vec<String> {
    let (mut seen, mut subjects) = (BTreeSet::new(), Vec::new());
    let mut next = 0;
    while let Some((subject, version)) = queue.get(next).cloned() {
        next += 1;
        if !seen.insert((subject.clone(), version)) {
            continue;
        }
        if let Some(found) = state.find(&subject, version, Filter::All) {
            queue.extend(targets(&found.subject, &found.references));
        }
        subjects.push(subject);
    }
    subjects
}
