//! GROUP BY, aggregate functions and HAVING.

use std::sync::Arc;

use sql_expr::{Aggregate, Kind};
use sql_syntax::{COUNT_DISTINCT_EXACT, Expr, ExprKind, Name, Query, SourceKind};
use sql_types::{Field, SqlType, Value};

use super::scope::{Bindings, column, misplaced_bound};
use super::select::Item;
use super::{Analyzer, Clauses, Mode, Trust, call_name, window};
use crate::error::{Result, list, reject};
use crate::format::Encoding;
use crate::logical::{
    Aggregation, Evaluated, KeyColumn, KeyLayout, KeyOrigin, Node, Placement, Rekey, Relation,
    Step, Store,
};
use crate::source::{WINDOWEND, WINDOWSTART};

impl Analyzer<'_> {
    /// Returns the aggregated relation. Its rows are the group's key, the results, and the window.
    pub(super) fn aggregate<'s>(
        &self,
        query: &Query,
        clauses: &Clauses,
        items: &[Item],
        input: Relation,
        bindings: &Bindings<'s>,
    ) -> Result<(Relation, Bindings<'s>)> {
        let selected = items.iter().map(|item| &item.expr);
        let calls =
            self.calls(selected.chain(&clauses.having).chain(&clauses.order_by), Kind::Aggregate)?;
        let aggregates = self.aggregates(&calls, &input, bindings)?;
        self.check_distinct(query, &calls)?;
        let windows =
            query.window.map(|window| window::plan(query, window, self.mode)).transpose()?;
        if windows.is_some() && input.kind == SourceKind::Table {
            reject!(at query.position, "Windowing not supported for table aggregations.");
        }
        let one_group = [Expr::new(ExprKind::Literal(Value::Integer(1)), query.position)];
        let by = if clauses.group_by.is_empty() { &one_group[..] } else { &clauses.group_by };
        let (group_by, key) = self.key_of(by, bindings)?;

        let mut results = Bindings::of_inputs(bindings.scope, 0..0);
        by.iter()
            .zip(&key)
            .for_each(|(expr, key)| results.append(expr.clone(), key.sql_type.clone()));
        for (call, aggregate) in calls.iter().zip(aggregates.iter()) {
            results.append((*call).clone(), aggregate.sql_type().clone());
        }
        for bound in [WINDOWSTART, WINDOWEND].into_iter().filter(|_| windows.is_some()) {
            results.append(column(None, Name::new_static(bound), query.position), SqlType::Bigint);
        }
        check_grouped(items, clauses.having.as_ref(), &results)?;
        if self.mode == Mode::Persistent {
            check_persistent(clauses, &calls, &aggregates, &input.node)?;
        }

        let mut wanted = vec![false; bindings.width()];
        aggregates.iter().flat_map(Aggregate::columns).for_each(|&index| wanted[index] = true);
        let (node, placement) = self.group(input, &group_by, &key, &wanted)?;
        let layout = match &placement {
            Placement::Hashed(layout) => layout.clone(),
            Placement::Opaque | Placement::Scattered => KeyLayout { encoding: None, window: None },
        };
        let aggregation = Aggregation {
            input: node,
            group_by,
            wanted,
            aggregates: Arc::clone(&aggregates),
            calls: calls.into_iter().cloned().collect(),
            window: windows.map(|(windowing, _)| windowing),
            store: Store { name: self.next_name("Aggregate"), key: layout, ttl_ms: None },
        };
        let mut node = Node::Aggregate(Box::new(aggregation))
            .then(Step::Finish { key_count: key.len(), aggregates });
        if windows.is_some() {
            node = node.then(Step::AppendWindow);
        }
        if let Some(having) = clauses.having.clone() {
            node = node.then(Step::Filter(self.predicate(having, &results, "HAVING")?));
        }
        let (kind, key_origin) = (SourceKind::Table, KeyOrigin::GroupBy);
        let window = windows.map(|(_, info)| info);
        Ok((Relation { node, kind, key, key_origin, window, placement }, results))
    }

    fn check_distinct(&self, query: &Query, calls: &[&Expr]) -> Result<()> {
        // Each row would copy the state of its group.
        if self.mode == Mode::AdHoc
            && query.window.is_none()
            && let Some(call) = calls.iter().find(|call| call_name(call) == COUNT_DISTINCT_EXACT)
        {
            reject!(at call.position, "A pull query with COUNT(DISTINCT) needs standard SQL.");
        }
        Ok(())
    }

    fn aggregates(
        &self,
        calls: &[&Expr],
        input: &Relation,
        bindings: &Bindings<'_>,
    ) -> Result<Arc<[Aggregate]>> {
        let compile = |call: &&Expr| {
            if let Some(bound) =
                bindings.unbound(call).filter(|expr| bindings.scope.is_own_bound(expr))
            {
                return Err(misplaced_bound(&format!("{bound:#}"), bound.position));
            }
            Ok(self.compiler.aggregate(call, bindings)?)
        };
        let aggregates: Arc<[Aggregate]> = calls.iter().map(compile).collect::<Result<_>>()?;
        let irreversible =
            calls.iter().zip(aggregates.iter()).filter(|(_, function)| !function.can_undo());
        let irreversible: Vec<_> = irreversible.map(|(call, _)| *call).collect();
        if let Some(first) = irreversible.first().filter(|_| input.kind == SourceKind::Table) {
            reject!(
                at first.position,
                "The aggregation function(s) ({}) cannot be applied to a table source, only to a \
                 stream source.",
                list(irreversible.iter().map(|call| call_name(call)))
            );
        }
        Ok(aggregates)
    }

    /// Brings the records of each group into one partition. For a table, the aggregation does that.
    fn group(
        &self,
        mut input: Relation,
        group_by: &[Evaluated],
        key: &[KeyColumn],
        wanted: &[bool],
    ) -> Result<(Node, Placement)> {
        let fields: Vec<_> =
            key.iter().map(|column| Field::new("", column.sql_type.clone())).collect();
        let layout = KeyLayout { encoding: Encoding::primitive_key(&fields), window: None };
        if input.kind == SourceKind::Table {
            return Ok((input.node, Placement::Hashed(layout)));
        }
        let is_keyed = matches!(group_by, [only] if input.is_keyed_by(&only.expr));
        if is_keyed {
            self.require_trust(&mut input, Trust::Likely)?;
        }
        if is_keyed && input.window.is_none() && !matches!(input.placement, Placement::Scattered) {
            // After an outer join, the column can be null although the key is not.
            return Ok((input.node.then(Step::Require(group_by.to_vec())), input.placement));
        }
        let rekey = Rekey { columns: group_by.to_vec(), old_key: None, drops_nulls: true };
        let node =
            Node::Rekey { input: Box::new(input.node), rekey }.then(Step::Prune(wanted.to_vec()));
        let name = self.next_name("GroupBy");
        Ok((
            Node::Repartition { input: Box::new(node), name, key: layout.clone() },
            Placement::Hashed(layout),
        ))
    }
}

/// Rejects columns that are neither grouped nor inside an aggregate function.
fn check_grouped(items: &[Item], having: Option<&Expr>, results: &Bindings<'_>) -> Result<()> {
    let selected = items.iter().map(|item| &item.expr);
    let loose: Vec<_> = selected.filter(|expr| results.unbound(expr).is_some()).collect();
    if let Some(first) = loose.first() {
        reject!(
            at first.position,
            "Non-aggregate SELECT expression(s) not part of GROUP BY: {}\nEither add the column(s) to \
             the GROUP BY or remove them from the SELECT.",
            list(&loose)
        );
    }
    match having.and_then(|having| results.unbound(having)) {
        Some(column) => {
            reject!(at column.position, "Non-aggregate HAVING expression not part of GROUP BY: {column:#}")
        }
        None => Ok(()),
    }
}

/// ksqlDB keeps state in the source's value format, and rejects what that cannot hold. The same
/// statements are rejected here, so that scripts stay portable.
fn check_persistent(
    clauses: &Clauses,
    calls: &[&Expr],
    aggregates: &[Aggregate],
    input: &Node,
) -> Result<()> {
    if clauses.group_by.is_empty() {
        let name = call_name(calls[0]);
        reject!(at calls[0].position, "Use of aggregate function {name} requires a GROUP BY clause.");
    }
    let sources = input.sources();
    super::join::check_value_formats(&sources, "GROUP BY")?;
    let nested =
        calls.iter().zip(aggregates).find(|(_, function)| function.state_type().is_nested());
    if let Some((call, _)) = nested.filter(|_| sources[0].value_format() == "DELIMITED") {
        reject!(
            at call.position,
            "One of the functions used in the statement has an intermediate type that the value format \
             can not handle. Please remove the function or change the format. The function is {}.",
            call_name(call)
        );
    }
    Ok(())
}
