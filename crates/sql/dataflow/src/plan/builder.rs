//! Adds operators to a plan, and exchanges where rows have to move.

use std::collections::BTreeMap;

use sql_algebra::Rel;
use sql_scalar::Scalar;

use super::explain::Growth;
use super::{Hold, Node, Plan, Route};
use crate::Input;
use crate::operators::Operator;
use crate::operators::map::Pass;
use crate::operators::watermark::Gate;
use crate::time::Marks;

/// Describes an operator.
#[derive(Default)]
pub(super) struct Spec {
    /// `EXPLAIN` leaves out an operator without a name.
    pub(super) name: &'static str,
    pub(super) detail: String,
    pub(super) state: String,
    pub(super) growth: Growth,
    /// For the fingerprint, with the name: which of its ways to store state it uses.
    pub(super) layout: String,
}

impl Spec {
    pub(super) fn new(name: &'static str, detail: impl Into<String>) -> Self {
        Self { name, detail: detail.into(), ..Self::default() }
    }

    pub(super) fn keeps(self, state: impl Into<String>) -> Self {
        Self { state: state.into(), ..self }
    }

    pub(super) fn stored_as(self, layout: &dyn std::fmt::Debug) -> Self {
        Self { layout: format!("{layout:?}"), ..self }
    }
}

/// The output of an operator.
#[derive(Clone, Default)]
pub(super) struct Flow {
    pub(super) node: usize,
    pub(super) stage: usize,
    /// The key by whose hash the rows are spread over the stage's tasks.
    pub(super) key: Option<Vec<Scalar>>,
    /// Of the columns, for `EXPLAIN`.
    pub(super) names: Vec<String>,
    pub(super) marks: Marks,
    /// Whether the join that reads it deletes its rows one by one, so each needs its own entry.
    pub(super) expires_by_row: bool,
}

pub(super) struct Builder<'a> {
    pub(super) plan: Plan,
    /// The subtrees with state, so that equal ones share it.
    pub(super) shared: Vec<(&'a Rel, Flow)>,
    /// By their IDs, the rows that a [`Rel::Shared`] stands for.
    pub(super) named: BTreeMap<u64, Flow>,
    /// By input: its rows, and its records.
    pub(super) sources: Vec<[Option<Flow>; 2]>,
}

impl Builder<'_> {
    pub(super) fn new(rel: &Rel, is_once: bool, parallelism: usize) -> Self {
        let inputs = Input::all(rel);
        Self {
            shared: Vec::new(),
            named: BTreeMap::new(),
            sources: vec![[None, None]; inputs.len()],
            plan: Plan {
                inputs,
                nodes: Vec::new(),
                root: 0,
                is_once,
                parallelism,
                key: None,
                reads_clock: false,
                has_epochs: false,
                skips_failures: false,
                sends_timestamps: false,
                multiplies_records: false,
                layout: String::new(),
            },
        }
    }

    /// For operators after the root of a finished plan.
    pub(super) fn extending(plan: Plan) -> Self {
        Self { plan, shared: Vec::new(), named: BTreeMap::new(), sources: Vec::new() }
    }

    pub(super) fn is_view(&self) -> bool {
        self.plan.parallelism > 0
    }

    pub(super) fn is_append_only(&self, rel: &Rel) -> bool {
        self.plan.is_once || rel.is_append_only()
    }

    /// The inputs are in one stage. The result has the key and the names of the first.
    pub(super) fn add(
        &mut self,
        spec: Spec,
        inputs: &[&Flow],
        make: impl Fn() -> Box<dyn Operator> + Send + Sync + 'static,
    ) -> Flow {
        self.add_boxed(spec, inputs, Box::new(make))
    }

    #[inline(never)]
    fn add_boxed(
        &mut self,
        spec: Spec,
        inputs: &[&Flow],
        make: Box<dyn Fn() -> Box<dyn Operator> + Send + Sync>,
    ) -> Flow {
        let flow = Flow {
            node: self.plan.nodes.len(),
            ..inputs.first().copied().cloned().unwrap_or_default()
        };
        self.plan.nodes.push(Node {
            make,
            inputs: inputs.iter().map(|input| input.node).collect(),
            stage: flow.stage,
            hold: if self.plan.is_once { Hold::UntilFlush } else { Hold::UntilFull },
            route: None,
            spec,
        });
        flow
    }

    pub(super) fn pass(&mut self, spec: Spec, inputs: &[&Flow]) -> Flow {
        let flow = self.add(spec, inputs, || Box::new(Pass));
        self.plan.nodes[flow.node].hold = Hold::Nothing;
        flow
    }

    /// Returns the first stage in which the rows can be where `route` puts them.
    pub(super) fn stage_for(&self, flow: &Flow, route: &Route) -> usize {
        let is_placed = matches!(route, Route::Key(key) if flow.key.as_ref() == Some(key));
        match self.plan.parallelism {
            single @ (0 | 1) => single,
            _ => flow.stage + usize::from(!is_placed),
        }
    }

    pub(super) fn partition(&mut self, flow: Flow, route: Route) -> Flow {
        let stage = self.stage_for(&flow, &route);
        self.move_to(flow, stage, &route)
    }

    /// Sends rows through the exchanges up to a stage.
    pub(super) fn move_to(&mut self, mut flow: Flow, stage: usize, route: &Route) -> Flow {
        while flow.stage < stage {
            flow.stage += 1;
            flow.key = if let Route::Key(key) = route { Some(key.clone()) } else { None };
            let detail = match (self.plan.parallelism, flow.key.as_deref()) {
                (1, _) | (_, Some([])) => " to one task".to_owned(),
                (tasks, key) => {
                    format!(" to {tasks} tasks{}", flow.list(" by ", key.unwrap_or_default()))
                }
            };
            flow = self.pass(Spec::new("Exchange", detail), &[&flow]);
            self.plan.nodes[flow.node].route = Some(route.clone());
            if flow.stage == 1 && !flow.marks.columns.is_empty() {
                let marks = flow.marks.clone();
                flow =
                    self.add(Spec::default(), &[&flow], move || Box::new(Gate::new(marks.clone())));
            }
        }
        flow
    }
}
