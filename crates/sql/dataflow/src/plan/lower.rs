//! Chooses the operators for each relational operator.

use sql_algebra::{AggregateCall, JoinKey, JoinKind, Rel, Scan, SetCall, VERSION_COLUMNS};
use sql_scalar::{Error, Result, Scalar, Type, Volatility};

use super::builder::{Builder, Flow, Spec};
use super::explain::labeled;
use super::sessions::SessionAggregate;
use super::{Hold, Route};
use crate::operators::accumulator::{Accumulator, Method};
use crate::operators::aggregate::{Aggregate, Phase};
use crate::operators::copies::Copies;
use crate::operators::flat_map::FlatMap;
use crate::operators::hash_join::HashJoin;
use crate::operators::join::{Condition, Join, Layout};
use crate::operators::map::{Filter, Project, Separate, Values};
use crate::operators::temporal::TemporalJoin;
use crate::operators::upsert::Upserts;

impl<'a> Builder<'a> {
    pub(super) fn lower(&mut self, rel: &'a Rel) -> Result<Flow> {
        if let Some((_, flow)) = self.shared.iter().find(|(known, _)| *known == rel) {
            return Ok(flow.clone());
        }
        if let Rel::With { body, id, shared } = rel {
            let flow = self.lower(shared)?;
            self.named.insert(*id, flow);
            return self.lower(body);
        }
        if let Rel::Shared { id, .. } = rel {
            let missing = || Error::internal("a CTE is used outside its query");
            return self.named.get(id).cloned().ok_or_else(missing);
        }
        if let Some(found) = SessionAggregate::of(rel).filter(|it| self.is_append_only(it.input)) {
            let input = self.lower(found.input)?;
            let flow = self.session_aggregate(&input, *found);
            self.remember(rel, &flow);
            return Ok(flow);
        }
        let mut inputs = Vec::new();
        if let Rel::Join(join) | Rel::TemporalJoin { join, .. } = rel {
            // Constants are made in this order, and the right side is more often the small one.
            let right = self.lower(&join.right)?;
            inputs = vec![self.lower(&join.left)?, right];
        } else {
            for input in rel.inputs() {
                inputs.push(self.lower(input)?);
            }
        }
        if let [input] = &mut inputs[..]
            && rel.scalars().iter().any(|it| it.volatility() == Volatility::Volatile)
        {
            *input = self.add(Spec::default(), &[&*input], || Box::<Separate>::default());
        }
        let flow = self.timed(rel, inputs)?;
        self.remember(rel, &flow);
        Ok(flow)
    }

    fn remember(&mut self, rel: &'a Rel, flow: &Flow) {
        let is_stateless = matches!(
            rel,
            Rel::Scan(_)
                | Rel::Values { .. }
                | Rel::Filter { .. }
                | Rel::Project { .. }
                | Rel::FlatMap { .. }
                | Rel::Union(_)
        );
        if !is_stateless && rel.volatility() < Volatility::Volatile {
            self.shared.push((rel, flow.clone()));
        }
        self.remember_layout(rel);
    }

    pub(super) fn remember_layout(&mut self, rel: &Rel) {
        if self.is_view() {
            let mut read =
                if let Rel::Scan(scan) = rel { scan.columns.clone() } else { Vec::new() };
            rel.scalars().iter().for_each(|it| it.walk(&mut |part| read.extend(part.as_column())));
            let types: Vec<_> = rel.types().iter().map(Type::oid).collect();
            self.plan.layout += &format!("{read:?}{types:?}");
        }
    }

    pub(super) fn operator(&mut self, rel: &Rel, inputs: Vec<Flow>) -> Result<Flow> {
        let first = inputs.first().cloned().unwrap_or_default();
        Ok(match rel {
            Rel::Scan(scan) => self.scan(scan),
            Rel::Values { types, rows } => {
                let (spec, rows) =
                    (Spec::new("Values", format!(" (rows: {})", rows.len())), rows.clone());
                let node = self
                    .add(spec, &[], move || {
                        Box::new(Values { rows: rows.clone().into_iter(), is_seeded: false })
                    })
                    .node;
                let stage = usize::from(self.is_view());
                self.plan.nodes[node].stage = stage;
                let names = (1..=types.len()).map(|number| format!("column{number}")).collect();
                Flow { node, stage, key: Some(Vec::new()), names, ..Flow::default() }
            }
            Rel::Filter { predicate, .. } => self.filter(&first, predicate.clone()),
            Rel::Project { columns, .. } => self.project("Project", first, columns.clone()),
            Rel::FlatMap { calls, ordinality, .. } => {
                self.flat_map(first, calls.clone(), *ordinality)
            }
            Rel::Join(join)
                if join.residual.iter().any(|it| it.volatility() == Volatility::Volatile) =>
            {
                return Err(Error::unsupported(
                    "a volatile function in the condition of an outer join",
                ));
            }
            Rel::Join(join) => self.join(join, None, &inputs),
            Rel::TemporalJoin { join, time } => self.join(join, Some(time.clone()), &inputs),
            Rel::Aggregate { input, group, calls } => {
                self.aggregate(first, group.clone(), calls, self.is_append_only(input))
            }
            Rel::Union(_) => {
                let stage = inputs.iter().map(|input| input.stage).max().unwrap_or(0);
                let moved: Vec<_> =
                    inputs.into_iter().map(|it| self.move_to(it, stage, &Route::Sender)).collect();
                Flow { key: None, ..self.pass(Spec::new("Union", ""), &Vec::from_iter(&moved)) }
            }
            Rel::TopN { input, top } => self.top(first, input, top),
            Rel::Window { partition, order, calls, .. } => {
                self.window(first, partition, order, calls)
            }
            Rel::Session { partition, time, gap, .. } => self.session(first, partition, time, *gap),
            Rel::Apply { .. } => return Err(Error::internal("a subquery was not decorrelated")),
            Rel::With { .. } | Rel::Shared { .. } => {
                return Err(Error::internal("a CTE has no operator"));
            }
        })
    }

    fn scan(&mut self, scan: &Scan) -> Flow {
        let is_own = |input: &crate::Input| input.scan.relation.id == scan.relation.id;
        let input = self.plan.inputs.iter().position(is_own).expect("every scan has an input");
        let flow = self.source(input, scan.versions);
        let read = &self.plan.inputs[input].columns;
        let column = |it: &usize| {
            Scalar::column(
                read.partition_point(|other| other < it),
                scan.relation.types[*it].clone(),
            )
        };
        let mut columns: Vec<_> = scan.columns.iter().map(column).collect();
        if scan.versions {
            let extra = (read.len()..).zip([Type::TIMESTAMPTZ, Type::Int8, Type::Bool]);
            columns.extend(extra.map(|(index, ty)| Scalar::column(index, ty)));
        }
        self.project("", flow, columns)
    }

    /// Returns the rows or the records of an input.
    fn source(&mut self, input: usize, is_records: bool) -> Flow {
        if let Some(flow) = &self.sources[input][usize::from(is_records)] {
            return flow.clone();
        }
        let crate::Input { scan: Scan { relation, .. }, columns, keys, .. } =
            &self.plan.inputs[input];
        let mut names: Vec<_> =
            columns.iter().map(|it| relation.column_names[*it].clone()).collect();
        let by_key = if keys.is_some() && self.plan.is_once { " by key" } else { "" };
        let detail = format!(" {}{by_key}{}", relation.name, labeled(": ", &names));
        let (spec, width) =
            (Spec::new("Scan", detail).stored_as(&(input, &relation.name)), names.len());
        let flow = if is_records {
            names.extend(["time", "offset", "deleted", "partition", "key"].map(str::to_owned));
            let key = Scalar::column(names.len() - 1, Type::Bytea);
            let flow = Flow { names, ..self.pass(spec, &[]) };
            self.plan.inputs[input].records = Some(flow.node);
            Flow { key: None, ..self.partition(flow, Route::Key(vec![key])) }
        } else if relation.append_only {
            self.plan.inputs[input].rows = Some(self.plan.nodes.len());
            Flow { names, ..self.pass(spec, &[]) }
        } else if relation.unique_key.is_none() {
            let (records, spec) = (self.source(input, true), Spec::new("Copies", ""));
            let spec = spec.keeps("the number of copies of each row");
            Flow { names, ..self.add(spec, &[&records], move || Box::new(Copies::new(width))) }
        } else {
            let name: std::sync::Arc<str> = relation.name.as_str().into();
            let (records, spec) = (self.source(input, true), Spec::new("Upsert", ""));
            let spec = spec.keeps("the last record of each key");
            let mut flow =
                self.add(spec, &[&records], move || Box::new(Upserts::new(name.clone(), width)));
            if !self.is_view() {
                let current = self.pass(Spec::default(), &[]);
                self.plan.inputs[input].rows = Some(current.node);
                flow = self.pass(Spec::default(), &[&flow, &current]);
            }
            Flow { names, ..flow }
        };
        self.sources[input][usize::from(is_records)].insert(flow).clone()
    }

    pub(super) fn filter(&mut self, input: &Flow, test: Scalar) -> Flow {
        let spec = Spec::new("Filter", format!(": {}", input.show(&test)));
        self.add(spec, &[input], move || Box::new(Filter(test.clone())))
    }

    pub(super) fn project(
        &mut self,
        name: &'static str,
        input: Flow,
        columns: Vec<Scalar>,
    ) -> Flow {
        if columns.iter().map(Scalar::as_column).eq((0..input.names.len()).map(Some)) {
            return input;
        }
        let moved = |part: &Scalar| {
            Some(Scalar::column(columns.iter().position(|it| it == part)?, part.ty.clone()))
        };
        let key = input.key.as_ref().and_then(|key| key.iter().map(moved).collect());
        let names = input.show_all(&columns);
        let spec = Spec::new(name, labeled(": ", &names));
        Flow {
            key,
            names,
            ..self.add(spec, &[&input], move || Box::new(Project::new(columns.clone())))
        }
    }

    fn flat_map(&mut self, mut flow: Flow, calls: Vec<SetCall>, ordinality: bool) -> Flow {
        let mut shown = Vec::new();
        for call in &calls {
            match call {
                SetCall::Function(call) => {
                    shown.push(format!("{}({})", call.function.name(), flow.list("", &call.args)));
                    flow.names.extend(call.columns.iter().map(|field| field.name.to_string()));
                }
                SetCall::Hop { time, .. } => {
                    shown.push(format!("hop({})", flow.show(time)));
                    flow.names.extend(["window_start", "window_end"].map(str::to_owned));
                }
            }
        }
        flow.names.extend(ordinality.then(|| "ordinality".to_owned()));
        self.plan.multiplies_records |= flow.stage == 0;
        let spec = Spec::new("FlatMap", labeled(": ", &shown));
        self.add(spec, &[&flow], move || Box::new(FlatMap::new(calls.clone(), ordinality)))
    }

    fn join(&mut self, join: &sql_algebra::Join, time: Option<Scalar>, inputs: &[Flow]) -> Flow {
        let part = |key: &JoinKey, side: usize| [&key.left, &key.right][side].clone();
        let routes =
            [0, 1].map(|side| Route::Key(join.keys.iter().map(|it| part(it, side)).collect()));
        let stage =
            self.stage_for(&inputs[0], &routes[0]).max(self.stage_for(&inputs[1], &routes[1]));
        let [mut left, mut right] =
            [0, 1].map(|side| self.move_to(inputs[side].clone(), stage, &routes[side]));
        right.names.truncate(right.names.len() - if time.is_some() { VERSION_COLUMNS } else { 0 });
        let widths = [left.names.len(), right.names.len()];
        let on = Condition {
            kind: join.kind,
            keys: join.keys.clone(),
            residual: join.residual.clone(),
            widths,
        };
        left.names.extend_from_slice(&right.names);
        let keys =
            on.keys.iter().map(|it| format!("{} = {}", left.show(&it.left), right.show(&it.right)));
        let detail = format!(" ({:?})", on.kind).to_lowercase()
            + &labeled(" on ", &keys.collect::<Vec<_>>())
            + &left.list(" where ", on.residual.as_slice())
            + &left.list(" as of ", time.as_slice());
        left.names.truncate(if on.emits_pairs() { usize::MAX } else { widths[0] });
        left.key.take_if(|_| matches!(on.kind, JoinKind::Right | JoinKind::Full));
        if let Some(time) = time {
            let spec = Spec::new("Temporal join", detail).stored_as(&on.kind);
            let spec =
                spec.keeps("the left rows and all versions of the right rows, by key and time");
            return self.add(spec, &[&left, &right], move || {
                Box::new(TemporalJoin::new(on.clone(), time.clone()))
            });
        }
        let layouts = [(0, &join.left), (1, &join.right)].map(|(side, rel)| {
            on.layout(side, self.is_append_only(rel) && !inputs[side].expires_by_row)
        });
        let state = match layouts[1] {
            _ if self.plan.is_once => "the rows of each side, until the other side is complete",
            Layout::Count => "the left rows by key, and a count for each right key",
            _ if on.keys.is_empty() => {
                "the rows of both sides; a change reads the whole other side"
            }
            _ => "the rows of both sides by key",
        };
        let spec = Spec::new("Join", detail).keeps(state).stored_as(&(on.kind, layouts));
        if !self.plan.is_once {
            return self
                .add(spec, &[&left, &right], move || Box::new(Join::new(on.clone(), layouts)));
        }
        let flow =
            self.add(spec, &[&left, &right], move || Box::new(HashJoin::new(on.clone(), layouts)));
        self.plan.nodes[flow.node].hold = Hold::OneBatch;
        flow
    }

    fn aggregate(
        &mut self,
        mut flow: Flow,
        mut group: Vec<Scalar>,
        calls: &[AggregateCall],
        is_append_only: bool,
    ) -> Flow {
        let calls: Vec<_> =
            calls.iter().map(|call| Accumulator::new(call, is_append_only)).collect();
        let (mut names, mut state) = (flow.show_all(&group), "one row for each group".to_owned());
        for Accumulator { call, method } in &calls {
            let name = flow.show_call(call);
            match method {
                Method::Running => {}
                Method::Recomputed if !self.plan.is_once => {
                    state +=
                        &format!("; the values of {name}, which a change recomputes for its group")
                }
                _ => state += &format!("; the values of {name}"),
            }
            names.push(name);
        }
        let detail = flow.list(" by ", &group) + &labeled(": ", &names[group.len()..]);
        let key: Vec<_> = group
            .iter()
            .enumerate()
            .map(|(index, it)| Scalar::column(index, it.ty.clone()))
            .collect();
        let make = |group: Vec<Scalar>, phase| {
            let calls = calls.clone();
            move || Box::new(Aggregate::new(group.clone(), calls.clone(), phase)) as _
        };
        let mut phase = Phase::Whole;
        let moves = self.stage_for(&flow, &Route::Key(group.clone())) > flow.stage;
        if moves && is_append_only && calls.iter().all(|call| call.method == Method::Running) {
            flow.marks = flow.marks.partial(&group);
            let partial = self.add(
                Spec::new("Partial aggregate", &detail),
                &[&flow],
                make(group, Phase::Partial),
            );
            (flow, group, phase) =
                (Flow { key: None, names: names.clone(), ..partial }, key.clone(), Phase::Final);
        }
        flow = self.partition(flow, Route::Key(group.clone()));
        let layout: Vec<_> = calls.iter().map(|it| (it.call.function.name(), it.method)).collect();
        let spec = Spec::new("Aggregate", detail).keeps(state).stored_as(&layout);
        Flow { key: Some(key), names, ..self.add(spec, &[&flow], make(group, phase)) }
    }
}
