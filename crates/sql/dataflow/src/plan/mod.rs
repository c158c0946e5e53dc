//! The graph of operators for a relational plan, cut into stages.
//!
//! The stages of a view form a chain. Stage 0 has a task for each partition of the inputs, and only
//! operators that store nothing. Each later stage reads one exchange topic.

mod builder;
mod epochs;
mod explain;
mod lower;
mod ordered;
mod sessions;
mod time;
mod time_join;

use sql_algebra::{Query, Rel, TopN};
use sql_scalar::{Error, Result, Scalar};

use self::builder::{Builder, Spec};
use crate::operators::Operator;
use crate::operators::consolidate::{Consolidate, Number};
use crate::{Input, Mode, keys};

/// Part of every fingerprint. A change to stored entries or to batches must raise it.
const FORMAT_VERSION: u32 = 1;
/// A key has two bytes for its operator.
const NODES_MAX: usize = 60_000;

/// How the rows of a view become records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Records without a key. No row is ever retracted.
    Append,
    /// Upserts by these columns.
    Keyed(Vec<usize>),
    /// Upserts by two appended columns: the row's hash as `text`, and its copy as `bigint`.
    Numbered,
    /// As `Append`, with each row once a watermark has made it final.
    Closed,
}

sql_scalar::stored_enum!(Output {
    "append" => Append, "keyed" => Keyed(columns), "numbered" => Numbered, "closed" => Closed,
});

impl Output {
    pub fn of(rel: &Rel) -> Self {
        match rel.unique_key() {
            Some(key) => Self::Keyed(key),
            None if rel.is_append_only() => Self::Append,
            None => Self::Numbered,
        }
    }
}

/// How long an operator may gather changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hold {
    /// Batches pass unchanged.
    Nothing,
    OneBatch,
    UntilFull,
    UntilFlush,
}

/// Which task of the next stage gets a row.
#[derive(Clone, PartialEq)]
pub(crate) enum Route {
    /// Any, but always the same for one sender.
    Sender,
    Key(Vec<Scalar>),
    Row,
}

pub(crate) struct Node {
    pub(crate) make: Box<dyn Fn() -> Box<dyn Operator> + Send + Sync>,
    pub(crate) inputs: Vec<usize>,
    pub(crate) stage: usize,
    pub(crate) hold: Hold,
    /// Set for the receiving end of an exchange.
    pub(crate) route: Option<Route>,
    spec: Spec,
}

pub struct Plan {
    pub(crate) inputs: Vec<Input>,
    /// Each comes after its inputs.
    pub(crate) nodes: Vec<Node>,
    pub(crate) root: usize,
    pub(crate) is_once: bool,
    /// The tasks of each stage after the first; zero in memory.
    pub(crate) parallelism: usize,
    /// The key columns of a view that is not append-only.
    pub(crate) key: Option<Vec<Scalar>>,
    pub(crate) has_epochs: bool,
    pub(crate) skips_failures: bool,
    /// Whether stage 0 appends the timestamp of its record to each row, for the view's topic.
    pub(crate) sends_timestamps: bool,
    /// Whether a record can become many rows in stage 0.
    pub(crate) multiplies_records: bool,
    reads_clock: bool,
    /// What gives stored bytes their meaning.
    layout: String,
}

impl Plan {
    /// Plans a materialized view of an optimized relation.
    pub fn view(rel: &Rel, output: Output, parallelism: u32) -> Result<Self> {
        let mut rel = rel.clone();
        rel.isolate_clock("a materialized view")?;
        let rel = &rel;
        let mut builder = Builder::new(rel, false, parallelism.max(1) as usize);
        let mut flow =
            if output == Output::Closed { builder.closed(rel)? } else { builder.lower(rel)? };
        let columns = rel.columns();
        builder.plan.layout += &format!("{FORMAT_VERSION} {parallelism} {output:?}");
        builder.plan.key = match output {
            Output::Append | Output::Closed => None,
            Output::Keyed(key) => {
                let key: Vec<_> = key.iter().map(|index| columns[*index].clone()).collect();
                flow = builder.partition(flow, Route::Key(key.clone()));
                let spec =
                    Spec::new("Materialize", flow.list(" by ", &key)).keeps("the rows of the view");
                flow = builder.pass(spec, &[&flow]);
                Some(key)
            }
            Output::Numbered => {
                flow = builder.partition(flow, Route::Row);
                let spec =
                    Spec::new("Materialize", " by row hash and copy").keeps("the rows of the view");
                flow = builder.add(spec, &[&flow], || Box::<Number>::default());
                let types = [sql_scalar::Type::Text, sql_scalar::Type::Int8];
                Some(
                    (columns.len()..)
                        .zip(types)
                        .map(|(index, ty)| Scalar::column(index, ty))
                        .collect(),
                )
            }
        };
        builder.plan.rooted(flow.node)
    }

    pub(crate) fn local(query: &Query, mode: Mode) -> Result<Self> {
        let mut query = query.clone();
        if mode == Mode::Once && !query.order.is_empty() {
            let top = TopN::rows(
                query.order.clone(),
                std::mem::take(&mut query.offset),
                query.limit.take(),
            );
            query.rel = Rel::TopN { input: Box::new(query.rel), top };
        }
        let mut rel = query.into_rel();
        if mode == Mode::Changes {
            rel.isolate_clock("a subscription")?;
        }
        let mut builder = Builder::new(&rel, mode == Mode::Once, 0);
        let mut flow = builder.lower(&rel)?;
        if !builder.is_append_only(&rel) {
            flow = builder
                .add(Spec::new("Consolidate", ""), &[&flow], || Box::<Consolidate>::default());
            builder.plan.nodes[flow.node].hold = Hold::UntilFlush;
        }
        builder.plan.rooted(flow.node)
    }

    fn rooted(self, root: usize) -> Result<Self> {
        if self.nodes.len() > NODES_MAX {
            return Err(Error::new(
                "54001",
                format!("the query has more than {NODES_MAX} operators"),
            ));
        }
        Ok(Self { root, ..self })
    }

    /// Returns the plan of a view that leaves failing rows out. It can continue on the state of this.
    #[must_use]
    pub fn skipping(self) -> Self {
        Self { skips_failures: true, ..self }
    }

    pub fn skips_failures(&self) -> bool {
        self.skips_failures
    }

    pub fn inputs(&self) -> &[Input] {
        &self.inputs
    }

    /// Returns the number of exchanges, which is also the number of the last stage.
    pub fn depth(&self) -> usize {
        self.nodes[self.root].stage
    }

    /// Returns the tasks of each stage after the first, if there is such a stage.
    pub fn result_tasks(&self) -> Option<u32> {
        (self.depth() > 0).then_some(self.parallelism as u32)
    }

    /// Whether it compares with `now()`.
    pub fn reads_clock(&self) -> bool {
        self.reads_clock
    }

    /// Whether it closes windows or expires state by the watermark of an input.
    pub fn has_watermarks(&self) -> bool {
        self.inputs.iter().any(|input| input.watermark.is_some())
    }

    pub fn knows_time(&self) -> bool {
        self.reads_clock || self.has_watermarks()
    }

    pub fn parallelism(&self) -> usize {
        self.parallelism
    }

    /// Whether the last stage stores the rows of the view.
    pub fn is_keyed(&self) -> bool {
        self.key.is_some()
    }

    /// Whether stage 0 only passes on the records of tables, which may be applied twice.
    pub(crate) fn is_idempotent(&self) -> bool {
        let mut relations = self.inputs.iter().map(|input| &input.scan.relation);
        relations.all(|it| !it.append_only && it.unique_key.is_some())
    }

    /// Identifies the layout of the state. A plan must not run on the state of another fingerprint.
    pub fn fingerprint(&self) -> String {
        let describe = |it: &Node| {
            format!("{} {} {} {:?};", it.spec.name, it.spec.layout, it.stage, it.inputs)
        };
        let text: String = self.nodes.iter().map(describe).chain([self.layout.clone()]).collect();
        keys::hex(keys::digest(text.as_bytes()))
    }
}
