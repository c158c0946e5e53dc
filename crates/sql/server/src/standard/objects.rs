//! The relations that a user may describe, for `pg_catalog` and `SHOW VIEWS`.

use security::Operation;
use serde_json::{Value as Json, json};
use sorting::SharedSort as _;
use sql::standard::Described;
use sql_system::{Namespace, Objects, RelationKind};

use super::databases::Role;
use crate::commands::Snapshot;
use crate::error::Result;
use crate::session::Session;
use crate::statements::entity;

/// What `SHOW` lists under each name.
const LISTINGS: [(&str, &[RelationKind]); 3] = [
    ("tables", &[RelationKind::Table]),
    ("views", &[RelationKind::View, RelationKind::MaterializedView]),
    ("materialized views", &[RelationKind::MaterializedView]),
];

pub(crate) fn is_listing(name: &str) -> bool {
    LISTINGS.iter().any(|(known, _)| *known == name)
}

pub(crate) fn kind_name(kind: RelationKind) -> &'static str {
    match kind {
        RelationKind::Table => "table",
        RelationKind::View => "view",
        RelationKind::MaterializedView => "materialized view",
    }
}

/// A column's name in ksqlDB's dialect.
fn folded(name: &str) -> String {
    if name.chars().any(char::is_uppercase) { name.to_owned() } else { name.to_uppercase() }
}

impl Session {
    /// Whether a statement may look at the relations, by itself or through a view.
    pub(super) fn may_read_objects(&self, text: &str) -> bool {
        sql_system::may_read_objects(text) || self.may_use_view(text, sql_system::may_read_objects)
    }

    /// Whether a statement may name a view, and the statement of any view passes the test.
    pub(super) fn may_use_view(&self, text: &str, test: fn(&str) -> bool) -> bool {
        let catalog = &self.server.commands.snapshot().catalog;
        let names_view = || {
            let text = text.to_lowercase().replace("\"\"", "\"");
            catalog.views().any(|view| text.contains(&view.name.to_lowercase()))
        };
        catalog.views().any(|it| test(&it.statement)) && names_view()
    }

    /// Returns what the system catalogs have for the statement `text`, with this `search_path`.
    pub(super) async fn objects(&self, text: &str, path: Option<&str>) -> Result<Objects> {
        let snapshot = self.latest().await?;
        let declared = self.relations(&snapshot).await?;
        let mut relations: Vec<_> = declared.into_iter().map(|it| it.relation).collect();
        let topics = Box::pin(self.topics_in_database(&snapshot, path)).await?;
        let mut databases = Vec::new();
        let lower = text.to_ascii_lowercase();
        // They cost a list of all jobs, which `current_database()` does not need.
        if lower.contains("pg_database") || lower.contains("has_database_privilege") {
            databases = Box::pin(self.other_databases(&topics)).await;
        }
        let mut schemas = snapshot.catalog.schemas().clone();
        for topic in &topics {
            let Role::Table(table) = &topic.role else { continue };
            if let Some(schema) = table.schema() {
                schemas.entry(schema.to_owned()).or_default();
            }
            let used = relations.iter_mut().flat_map(|it| &mut it.uses);
            used.filter(|it| it.as_str() == topic.name.as_str())
                .for_each(|it| *it = table.local_name());
        }
        let listed =
            Box::pin(self.topics_for_catalogs(&snapshot, &relations, topics, text)).await?;
        relations.extend(listed);
        let schemas =
            schemas.into_iter().map(|(name, it)| Namespace { name, comment: it.comment }).collect();
        Ok(Objects {
            databases,
            relations,
            schemas,
            routines: sql::standard::routines(&self.server.host.functions),
        })
    }

    pub(crate) async fn listing(&self, name: &str) -> Result<Vec<Described>> {
        let kinds = LISTINGS.iter().find(|it| it.0 == name).map_or(&[][..], |it| it.1);
        let snapshot = self.latest().await?;
        let mut all = Box::pin(self.relations(&snapshot)).await?;
        all.retain(|it| kinds.contains(&it.relation.kind));
        if kinds.contains(&RelationKind::Table) {
            let topics = Box::pin(self.topics_in_database(&snapshot, None)).await?;
            for topic in topics.iter().filter(|it| !matches!(it.role, Role::Outside)) {
                all.push(Described {
                    catalog_name: topic.name.to_string(),
                    topics: Vec::new(),
                    relation: topic.without_columns(),
                });
            }
        }
        all.shared_sort_by(|left, right| left.relation.name.cmp(&right.relation.name));
        Ok(all)
    }

    /// The response of ksqlDB's API to `SHOW VIEWS`.
    pub(crate) async fn views_entity(&self) -> Result<Json> {
        let view = |Described { catalog_name, relation, .. }| {
            let columns = relation.columns.iter();
            let columns =
                columns.map(|it| json!({"name": folded(&it.name), "type": it.ty.to_string()}));
            json!({
                "name": catalog_name,
                "type": kind_name(relation.kind).to_uppercase(),
                "definition": relation.definition,
                "columns": columns.collect::<Json>(),
            })
        };
        let views: Json = self.listing("views").await?.into_iter().map(view).collect();
        Ok(entity("views", json!({"views": views})))
    }

    /// The streams, tables and views.
    async fn relations(&self, snapshot: &Snapshot) -> Result<Vec<Described>> {
        let user = &self.user;
        let mut all = user.visible(&snapshot.catalog).await?.relations();
        for it in &mut all {
            let name = it.catalog_name.as_str();
            let origin = snapshot.sources.get(name).or_else(|| snapshot.views.get(name));
            it.relation.owner = origin.and_then(|it| Some(it.user.as_ref()?.name.to_string()));
        }
        let mut operations = None;
        if user.credentials.is_some() && all.iter().any(|it| !it.topics.is_empty()) {
            let topics = all.iter().flat_map(|it| &it.topics).map(String::as_str).collect();
            operations = Some(user.cluster.topic_operations_unlogged(&topics).await?);
        }
        for Described { topics, relation, .. } in &mut all {
            let may = |operation: Operation| {
                operations.as_ref().is_none_or(|told| {
                    topics.iter().all(|it| told.get(it).is_some_and(|bits| operation.is_in(*bits)))
                })
            };
            relation.may_read = may(Operation::Read);
            relation.may_write = relation.kind == RelationKind::Table && may(Operation::Write);
        }
        Ok(all)
    }
}
