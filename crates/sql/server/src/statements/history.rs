//! Derives the entries of the change history from the catalog before and after a command.

use std::collections::BTreeMap;

use change_history::{Change, Inverse, Target};
use serde_json::{Map, json};
use sorting::SharedSort as _;
use sql::Command;
use sql::table::Shape;
use sql_binder::Dialect;
use sql_syntax::tokenize;

use super::audit::masked;
use crate::commands::{Origin, Snapshot};

/// Other client properties may be passwords.
const KEPT_PROPERTIES: [&str; 2] = ["auto.offset.reset", "processing.guarantee"];

/// The statements that make an object what it is: a CREATE, and each ALTER since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Script {
    statements: Vec<String>,
    /// For standard SQL, the spelling and the time zone.
    standard: Option<(Dialect, String)>,
}

impl Script {
    pub(crate) fn rename(&mut self, rename: &sql::Rename) {
        for text in &mut self.statements {
            *text = rename.statement(text);
        }
    }

    pub(crate) fn after(before: Option<&Self>, command: &Command) -> Self {
        let text = command.text().trim_end().trim_end_matches(';').to_owned();
        let mut script = before.cloned().unwrap_or_default();
        if text.is_empty() || script.statements.contains(&text) {
            return script;
        }
        if !tokenize(&text).next().is_some_and(|it| it.text.eq_ignore_ascii_case("ALTER")) {
            script.statements.clear();
            script.standard = command.syntax().map(|(dialect, zone)| (dialect, zone.to_owned()));
        }
        script.statements.push(text);
        script
    }
}

struct Object<'a> {
    origin: &'a Origin,
    /// Its own topic comes first.
    topics: Vec<String>,
    drop: String,
    /// The options with which a table of standard SQL takes its existing topic.
    adoption: Vec<(&'static str, String)>,
    /// An input was renamed, so its statement would now read another relation, or none.
    is_outdated: bool,
}

impl<'a> Object<'a> {
    fn new(origin: &'a Origin, topics: Vec<String>, drop: String) -> Self {
        Self { origin, topics, drop, adoption: Vec::new(), is_outdated: false }
    }
}

/// By kind and name. `undo` restores the topic of a `stream` or `table`; the others are computed again.
fn objects(snapshot: &Snapshot) -> BTreeMap<String, Object<'_>> {
    let (catalog, mut all) = (&snapshot.catalog, BTreeMap::new());
    let quoted = |name: &str| format!("`{}`", name.replace('`', "``"));
    for (name, origin) in snapshot.sources.iter().chain(&snapshot.views) {
        // A replacement is recorded at its statement, since no user ends it.
        let replacing = catalog.replacement_of(name).and_then(|id| snapshot.queries.get(id));
        let origin = replacing.unwrap_or(origin);
        let (source, declared) = (catalog.source(name), catalog.declaration(name));
        let mut topics: Vec<String> = source.map(|it| it.topic.clone()).into_iter().collect();
        topics.extend(declared.iter().flat_map(|it| &it.topics).cloned());
        let is_creator =
            |id: &str| snapshot.queries.get(id).is_some_and(|it| it.created == origin.created);
        let creator = catalog.writers(name).find(|it| is_creator(&it.id));
        topics.extend(creator.iter().flat_map(|it| it.topics()).cloned());
        let (label, kind) = match (declared, source) {
            (Some(declared), _) => (catalog.label(name), declared.noun()),
            (None, Some(source)) => {
                let kind = format!("{:?}", source.kind).to_lowercase();
                let is_derived =
                    origin.script.statements.iter().any(|text| {
                        tokenize(text).any(|it| it.text.eq_ignore_ascii_case("SELECT"))
                    });
                (format!("{}{kind} {name}", if is_derived { "derived " } else { "" }), kind)
            }
            (None, None) => continue,
        };
        let mut adoption = Vec::new();
        if let Some(table) = source.filter(|_| declared.is_some() && kind == "table") {
            adoption.push(("topic", table.topic.clone()));
            if Shape::of(table).columns.iter().any(|it| it.is_row_id()) {
                adoption.push(("append_only", "false".to_owned()));
            }
        }
        let drop = format!("DROP {} {}", kind.to_uppercase(), quoted(name));
        let is_outdated = declared.is_some_and(|it| it.outdated_names().next().is_some());
        all.insert(label, Object { origin, topics, drop, adoption, is_outdated });
    }
    for (name, origin) in &snapshot.schemas {
        let (topics, drop) = (Vec::new(), format!("DROP SCHEMA {}", quoted(name)));
        all.insert(format!("schema {name}"), Object::new(origin, topics, drop));
    }
    for (name, origin) in &snapshot.types {
        let (topics, drop) = (Vec::new(), format!("DROP TYPE {}", quoted(name)));
        all.insert(format!("type {name}"), Object::new(origin, topics, drop));
    }
    for (id, origin) in snapshot.queries.iter().filter(|it| is_insert(it.1)) {
        let topics = catalog.query(id).iter().flat_map(|it| it.topics()).cloned().collect();
        let drop = format!("TERMINATE {}", quoted(id));
        all.insert(format!("query {id}"), Object::new(origin, topics, drop));
    }
    all
}

fn is_insert(origin: &Origin) -> bool {
    let first = origin.script.statements.first().and_then(|it| tokenize(it).next());
    first.is_some_and(|it| it.text.eq_ignore_ascii_case("INSERT"))
}

/// The changes are in the order in which dropped objects can be created again.
pub(super) fn changes_between(before: &Snapshot, after: &Snapshot) -> Vec<Change> {
    let (old, new) = (objects(before), objects(after));
    let mut names: Vec<_> =
        old.keys().chain(new.keys().filter(|it| !old.contains_key(*it))).collect();
    names.shared_sort_by_key(|name| old.get(*name).map(|it| it.origin.created));
    let mut changes: Vec<_> =
        names.into_iter().filter_map(|it| change(it, old.get(it), new.get(it))).collect();
    // The inverses of a rename's two halves would drop the relation.
    let is_renamed = |name: &String, it: &Object<'_>| {
        !old.contains_key(name) && it.origin.created < before.version
    };
    if new.iter().any(|(name, it)| is_renamed(name, it)) {
        for change in &mut changes {
            change.inverse = None;
        }
    }
    // The end of a dropped source's query is no change of its own.
    if !changes.is_empty() {
        return changes;
    }
    for query in before.catalog.queries() {
        let [old, new] = [before, after].map(|it| {
            let state = if it.catalog.is_paused(&query.id) { "PAUSED" } else { "RUNNING" };
            it.catalog.query(&query.id).map(|_| state.to_owned())
        });
        if old != new {
            let verb = if before.catalog.is_paused(&query.id) { "PAUSE" } else { "RESUME" };
            let inverse = new.is_some().then(|| plain(&format!("{verb} `{}`", query.id)));
            let (name, topics) = (format!("query {}", query.id), query.topics().cloned().collect());
            changes.push(Change { inverse, ..Change::new(Target::Sql { name, topics }, old, new) });
        }
    }
    changes
}

fn change(name: &str, old: Option<&Object<'_>>, new: Option<&Object<'_>>) -> Option<Change> {
    let inverse = match (old, new) {
        (Some(old), Some(new)) if old.origin.script == new.origin.script => return None,
        // No statement removes a column.
        (Some(_), Some(new)) if new.origin.script.statements.len() > 1 => None,
        (Some(old), new) => recreation(old, new.is_some()),
        (None, new) => Some(removal(&new?.drop)),
    };
    let topics = old.into_iter().chain(new).flat_map(|it| &it.topics).cloned().collect();
    let [old, new] =
        [old, new].map(|it| it.map(|it| masked(&it.origin.script.statements.join("\n; "))));
    Some(Change {
        target: Target::Sql { name: name.to_owned(), topics },
        old,
        new,
        is_masked: true,
        is_restore: false,
        skipped_to: None,
        inverse,
    })
}

fn plain(statement: &str) -> Inverse {
    Inverse::request(
        "POST",
        "/ksql".to_owned(),
        json!({"ksql": format!("{statement};")}).to_string(),
    )
}

/// The names in `statement` are those of ksqlDB's catalog, whose language drops no view or schema.
fn removal(statement: &str) -> Inverse {
    let noun = tokenize(statement).nth(1);
    if !noun.is_some_and(|noun| ["VIEW", "MATERIALIZED", "SCHEMA"].iter().any(|it| noun.is(it))) {
        return plain(statement);
    }
    let body = json!({"ksql": format!("{statement};"), "dialect": "ksql", "postgresZone": "UTC"});
    Inverse::request("POST", "/ksql".to_owned(), body.to_string())
}

fn recreation(object: &Object<'_>, exists: bool) -> Option<Inverse> {
    if object.is_outdated {
        return None;
    }
    let Origin { script, properties, .. } = object.origin;
    let mut statements = script.statements.clone();
    let create = statements.first_mut()?;
    if exists {
        let second = tokenize(create).nth(1).filter(|it| !it.text.eq_ignore_ascii_case("OR"));
        if let Some(at) = second.map(|it| it.offset) {
            create.insert_str(at, "OR REPLACE ");
        }
    } else {
        for (name, value) in &object.adoption {
            *create = with_option(create, name, value);
        }
    }
    let is_kept = |name: &str| {
        sql::Settings::is_known(name) || KEPT_PROPERTIES.iter().any(|it| name.ends_with(*it))
    };
    let kept: Map<_, _> = properties
        .iter()
        .filter(|it| is_kept(it.0))
        .map(|it| (it.0.clone(), json!(it.1)))
        .collect();
    // A statement can end in a comment.
    let text = statements.join("\n;") + "\n;";
    let mut body = json!({"ksql": text, "streamsProperties": kept});
    if let Some((dialect, zone)) = &script.standard {
        body["dialect"] = if *dialect == Dialect::Ksql { "ksql" } else { "postgres" }.into();
        body["postgresZone"] = zone.as_str().into();
    }
    Some(Inverse::request("POST", "/ksql".to_owned(), body.to_string()))
}

/// Adds an option to a CREATE TABLE that lacks it.
fn with_option(create: &str, name: &str, value: &str) -> String {
    let tokens: Vec<_> = tokenize(create).collect();
    let with = tokens
        .windows(2)
        .rposition(|it| it[0].text.eq_ignore_ascii_case("WITH") && it[1].text == "(");
    match with {
        Some(at) if tokens[at..].iter().any(|it| it.text.eq_ignore_ascii_case(name)) => {
            create.to_owned()
        }
        Some(at) => {
            let (head, options) = create.split_at(tokens[at + 1].offset + 1);
            format!("{head}{name} = '{value}', {options}")
        }
        None => format!("{create}\nWITH ({name} = '{value}')"),
    }
}
