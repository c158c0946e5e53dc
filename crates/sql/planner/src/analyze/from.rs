//! The items of a FROM clause: streams, tables, undeclared topics and subqueries.

use std::sync::Arc;

use sql_syntax::{self as syntax, Emit, Name, Position, Query, SourceKind};

use super::scope::{Input, Scope};
use super::{Analyzer, KeyPart, Mode, SOURCES_MAX};
use crate::Source;
use crate::error::{Result, reject};
use crate::logical::{
    KeyColumn, KeyLayout, KeyOrigin, Node, Placement, Read, Relation, Step, Store,
};
use crate::run::TimestampReader;
use crate::source::{RowColumn, RowColumnKind};

pub(super) enum Origin {
    Source(Arc<Source>),
    /// With the name that each key column has in its projection, if any.
    Subquery(Box<Relation>, Vec<Option<Name>>),
}

impl Analyzer<'_> {
    pub(super) fn open(&self, query: &Query) -> Result<(Scope, Vec<Origin>)> {
        let (mut inputs, mut origins) = (Vec::<Input>::new(), Vec::new());
        for item in [&query.from].into_iter().chain(query.joins.iter().map(|join| &join.source)) {
            if self.sources.replace(self.sources.get() + 1) >= SOURCES_MAX {
                reject!(at item.position, "A query can have at most {SOURCES_MAX} sources and subqueries.");
            }
            let (name, columns, origin) = match &item.relation {
                syntax::Relation::Named { name, written } => {
                    let source = self.source(name, written, item.position)?;
                    self.check_times(query, &source, item.position)?;
                    (name.clone(), source.row_columns(), Origin::Source(source))
                }
                syntax::Relation::Subquery(query) => {
                    let (columns, origin) = self.subquery(query)?;
                    let unnamed = || Name::from(format!("SUBQUERY_{}", inputs.len()));
                    (item.alias.clone().unwrap_or_else(unnamed), columns, origin)
                }
            };
            let alias = item.alias.clone().unwrap_or_else(|| name.clone());
            let is_subquery = matches!(origin, Origin::Subquery(..));
            if !is_subquery && inputs.iter().any(|input| input.name == name && !input.is_subquery) {
                reject!(
                    at item.position,
                    "Can not join '{name}' to '{name}': self joins are not yet supported."
                );
            }
            if inputs.iter().any(|input| input.alias == alias) {
                reject!(at item.position, "The alias '{alias}' is used for more than one source.");
            }
            inputs.push(Input::new(alias, name, columns, is_subquery));
            origins.push(origin);
        }
        Ok((Scope::new(inputs, self.mode, query.window.is_some()), origins))
    }

    fn check_times(&self, query: &Query, source: &Source, position: Position) -> Result<()> {
        let has_window = query.window.is_some() || query.joins.iter().any(|it| it.within.is_some());
        if has_window
            && self.context.command.is_none()
            && source.kind == SourceKind::Stream
            && self.context.catalog.has_batch_times(source)
        {
            reject!(
                at position,
                "{} is a materialized view whose rows have no timestamps of their own. For WINDOW or \
                 WITHIN, declare a stream with the property TIMESTAMP on its topic.",
                source.name
            );
        }
        Ok(())
    }

    fn source(&self, name: &Name, written: &str, position: Position) -> Result<Arc<Source>> {
        let catalog = self.context.catalog;
        if let Some(source) = catalog.source(name) {
            if self.mode == Mode::Persistent
                && source.kind == SourceKind::Table
                && source.window.is_some()
            {
                reject!(
                    at position,
                    "KSQL does not support persistent queries on windowed tables. To read the changes \
                     of {name}, declare a stream with WINDOW_TYPE on its topic."
                );
            }
            if self.context.command.is_none()
                && source.shape.as_ref().is_some_and(|it| it.timestamp_unit.is_some())
            {
                reject!(at position, "{name} has a timestamp_unit, which only standard SQL can read.");
            }
            return Ok(Arc::clone(source));
        }
        if catalog.view(name).is_some() {
            reject!(at position, "{name} is a view, which only standard SQL can read.");
        }
        if self.mode != Mode::Persistent
            && let Some(source) = crate::undeclared::source(self.context, written)?
        {
            return Ok(Arc::new(source));
        }
        reject!(at position, "{name} does not exist.{}", catalog.hint(name))
    }

    /// The rows of a subquery are its projection, followed by the bounds of its window.
    fn subquery(&self, query: &Query) -> Result<(Vec<RowColumn>, Origin)> {
        let projection = self.select(query, false)?;
        projection.check_names()?;
        let key_count = projection.relation.key.len();
        let keys: Vec<_> = (0..key_count).map(|index| projection.key_output(index)).collect();
        let column = |(index, output): (usize, &super::Output)| RowColumn {
            name: output.name.clone(),
            sql_type: output.sql_type.clone(),
            kind: match output.key_part {
                Some(KeyPart::Column(key)) if keys[key] == Some(index) => RowColumnKind::Key,
                _ => RowColumnKind::Value,
            },
        };
        let mut columns: Vec<_> = projection.outputs.iter().enumerate().map(column).collect();
        let names = keys.iter().map(|index| Some(columns[(*index)?].name.clone())).collect();
        let mut relation = projection.into_relation();
        if relation.window.is_some() {
            relation = relation.then(Step::AppendWindow);
            columns.extend(RowColumn::window_bounds());
        }
        // Final results are never updated, so they form a stream.
        if query.emit == Some(Emit::Final) {
            relation.node = Node::Changes(Box::new(relation.node));
            relation.kind = SourceKind::Stream;
            relation.placement = Placement::Scattered;
        }
        Ok((columns, Origin::Subquery(Box::new(relation), names)))
    }

    /// Returns a relation for each input. Every column that the query reads must be resolved.
    pub(super) fn read(&self, scope: &Scope, origins: Vec<Origin>) -> Result<Vec<Relation>> {
        let relation = |(input, origin): (&Input, Origin)| match origin {
            Origin::Source(source) => {
                let is_stored = self.mode == Mode::Persistent && source.kind == SourceKind::Table;
                let (mut wanted, mut required) = (input.used(), None);
                // A query that replaces this one may read other columns of the stored rows.
                if is_stored && !(scope.is_join() && self.decisions.borrow().is_legacy) {
                    required = scope.is_join().then(|| wanted.clone());
                    wanted.fill(true);
                }
                let reference = |name: &Name| scope.reference(input, name, Position::START);
                let relation =
                    self.read_source(&source, wanted, required, input.used(), reference)?;
                if is_stored && !scope.is_join() { self.gathered(relation) } else { Ok(relation) }
            }
            Origin::Subquery(mut relation, names) => {
                for (column, name) in relation.key.iter_mut().zip(names) {
                    let reference = |name| scope.reference(input, &name, Position::START);
                    column.names = name.into_iter().map(reference).collect();
                }
                Ok(Relation { key_origin: KeyOrigin::Source, ..*relation })
            }
        };
        scope.inputs.iter().zip(origins).map(relation).collect()
    }

    /// Returns the plan that materializes a SOURCE table.
    pub(crate) fn materialize(&self, source: &Arc<Source>) -> Result<Relation> {
        let wanted = vec![true; source.first_column() + source.columns.len()];
        let reference = |name: &Name| super::scope::column(None, name.clone(), Position::START);
        self.gathered(self.read_source(source, wanted.clone(), None, wanted, reference)?)
    }

    fn read_source(
        &self,
        source: &Arc<Source>,
        wanted: Vec<bool>,
        required: Option<Vec<bool>>,
        used: Vec<bool>,
        reference: impl Fn(&Name) -> syntax::Expr,
    ) -> Result<Relation> {
        let timestamp = TimestampReader::of(source, &self.compiler)?;
        let needed = required.as_ref().unwrap_or(&wanted);
        let columns_at_ms = crate::debezium::columns_at_ms(self.context, source, needed)?;
        let key = source.key.fields.iter();
        let key =
            key.map(|f| KeyColumn { sql_type: f.ty.clone(), names: vec![reference(&f.name)] });
        let placement =
            if source.key.uses_registry() || source.key.is_debezium() || source.shape.is_some() {
                Placement::Opaque
            } else {
                Placement::Hashed(KeyLayout {
                    encoding: Some(source.key.clone()),
                    window: source.window,
                })
            };
        let mut relation = Relation {
            node: Node::Read(Read {
                source: Arc::clone(source),
                wanted,
                required,
                used,
                columns_at_ms,
                timestamp,
                is_whole: false,
            }),
            kind: source.kind,
            key: key.collect(),
            key_origin: KeyOrigin::Source,
            window: source.window,
            placement,
        };
        if source.kind == SourceKind::Table {
            let store = Store {
                name: self.next_name("Table"),
                key: relation.key_layout(),
                ttl_ms: source.ttl_ms,
            };
            relation.node = Node::Table { input: Box::new(relation.node), store };
        }
        Ok(relation)
    }
}
