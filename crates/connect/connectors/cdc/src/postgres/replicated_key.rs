//! The key that a table had when the server described it in the stream. The catalog may be later.

use super::catalog::{CatalogColumn, CatalogKey};
use super::pgoutput::Relation;

/// Returns whether the replica identity is an index without this column.
pub(super) fn identity_index_lacks(relation: &Relation, name: &str) -> bool {
    !relation.has_default_identity
        && relation.columns.iter().any(|column| column.is_key)
        && relation.columns.iter().any(|column| column.name == name && !column.is_key)
}

/// Returns the key that a table had when the server described it; `key` and `now` may be later.
/// It is never only a part of a key, which different rows would share.
pub(super) fn key_at(relation: &Relation, now: &[CatalogColumn], key: CatalogKey) -> Vec<String> {
    let is_sent = |name: &String| relation.columns.iter().any(|column| column.name == *name);
    let is_generated =
        |name: &String| now.iter().any(|column| column.name == *name && column.generated.is_some());
    if key.is_declared && key.columns.iter().any(|name| is_generated(name) && !is_sent(name)) {
        // Describing the table fails with the name of that column.
        return key.columns;
    }
    let identity = relation.columns.iter().filter(|column| column.is_key);
    let identity: Vec<String> = identity.map(|column| column.name.clone()).collect();
    let is_same = identity.len() == key.columns.len()
        && identity.iter().all(|name| key.columns.contains(name));
    if relation.has_default_identity && !identity.is_empty() && !is_same {
        return identity;
    }
    if !key.columns.is_empty() && key.columns.iter().all(is_sent) {
        return key.columns;
    }
    if identity.len() < relation.columns.len() {
        return identity;
    }
    // With a full identity nothing marks the key. A renamed column is still at its position.
    let renamed = |name: &String| {
        if is_sent(name) {
            return Some(name.clone());
        }
        let then = &relation.columns.get(now.iter().position(|column| column.name == *name)?)?.name;
        let is_gone = now.iter().all(|column| column.name != *then);
        (is_gone && now.len() == relation.columns.len()).then(|| then.clone())
    };
    key.columns.iter().map(renamed).collect::<Option<_>>().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres::pgoutput::RelationColumn;

    /// In `sent`, a star marks the replica identity.
    fn relation(sent: &str, has_default_identity: bool) -> Relation {
        let column = |name: &str| RelationColumn {
            name: name.trim_end_matches('*').to_owned(),
            is_key: name.ends_with('*'),
            type_oid: 23,
            type_modifier: -1,
        };
        let (schema, table) = ("public".to_owned(), "t".to_owned());
        let columns = sent.split(' ').map(column).collect();
        Relation { id: 1, schema, table, has_default_identity, columns }
    }

    fn key(sent: &str, has_default_identity: bool, now: &str, key: &str) -> String {
        let relation = relation(sent, has_default_identity);
        let column = |name: &str| CatalogColumn { name: name.into(), ..CatalogColumn::default() };
        let now: Vec<_> = now.split(' ').map(column).collect();
        let columns = key.split_whitespace().map(str::to_owned).collect();
        key_at(&relation, &now, CatalogKey { columns, is_declared: true }).join(" ")
    }

    #[test]
    fn an_identity_index_without_the_key_is_noticed() {
        assert!(identity_index_lacks(&relation("id code*", false), "id"));
        for sent in ["id* code", "id* code*", "id code"] {
            assert!(!identity_index_lacks(&relation(sent, false), "id"), "{sent}");
        }
    }

    #[test]
    fn a_change_has_the_key_of_its_time() {
        assert_eq!(key("a* b* c", true, "a b c", "b a"), "b a");
        // Renamed, replaced or dropped since.
        assert_eq!(key("a* b* c", true, "a x c", "a x"), "a b");
        assert_eq!(key("a* b c", true, "a b c", "b"), "a");
        assert_eq!(key("a* b*", true, "", ""), "a b");
        assert_eq!(key("a* b* c*", false, "a x c", "a x"), "a b");
        // Added since: a part of it would not be a key.
        assert_eq!(key("a* b*", false, "a b x", "a x"), "");
        assert_eq!(key("a b", true, "a b x", "a x"), "");
    }
}
